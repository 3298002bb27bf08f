# Alert rules for Prometheus. They expect one scrape job for each cluster: docs/operations/monitoring.md
# Series of named logs and of `_machines` have the label `log`. For an alert with that label, add `--log NAME` to its commands.
groups:
  - name: loglog
    rules:
      - alert: LogLogNoLeader
        expr: max by (job, log) (loglog_server_has_leader or loglog_catalogue_has_leader) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}{{ with $labels.log }} (log {{ . }}){{ end }} has no leader and cannot accept appends'
          description: >-
            A majority of the voters must be running and connected. Run `loglog status` and start
            the nodes that are unreachable.

      - alert: LogLogDiskFull
        expr: loglog_disk_is_full == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }}{{ with $labels.log }} (log {{ . }}){{ end }} cannot store appends because disk space has run out'
          description: >-
            Run `loglog trim OFFSET` to remove old segments, or free or add disk space. Appends
            resume automatically. If a full node has fallen behind the others, trim past its durable
            offset (see `loglog status`) and restart it.

      - alert: LogLogNodeNotReady
        expr: loglog_server_is_ready == 0 or loglog_server_has_leader == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }}{{ with $labels.log }} (log {{ . }}){{ end }} is not ready'
          description: >-
            Run `loglog status` for the reason, such as a hung disk, lag or a blocked client port.
            If only the other nodes have a leader, this node cannot connect to it or was removed from the
            cluster. Search its log for "no connection to a peer" and correct the reported cause,
            such as a wrong address in --peers.

      - alert: LogLogReplicaDown
        expr: loglog_replica_is_running == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The replica of log {{ $labels.log }} on {{ $labels.instance }} is not running'
          description: >-
            Search the log of the node for "a replica has failed", and correct the cause.
            If the other replicas are healthy, you can instead stop the node, remove the
            directory logs/KEY (see `loglog logs list --json`), and start it; it copies the log again.

      - alert: LogLogMachineLogNotReady
        expr: max by (job, log) (loglog_machine_log_is_ready) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Log {{ $labels.log }} of {{ $labels.job }} is still being created or copied'
          description: >-
            Streams, keys, jobs and state machines may be waiting for it. `loglog status`, without
            --log, names the nodes that hold it up. Start them, or add disk space there.

      - alert: LogLogDiskFillsUp
        expr: loglog_disk_until_full_seconds < 4 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'The disk of {{ $labels.instance }} will be full in {{ $value | humanizeDuration }}'
          description: >-
            Run `loglog trim OFFSET`, or restart the nodes one at a time with --retain-bytes,
            --retain-age or --retain-free. These apply to the default log and `_machines`; for a
            named log, use `loglog logs retain`.

      # A live byte takes three on disk, so this fires when four fifths of the space for streams are used. The right
      # side sums the logs that have a replica on each node.
      - alert: LogLogSpareSpaceLow
        expr: >-
          min by (job) (loglog_space_spare_bytes) <= 0.75 * max by (job) (sum by (job, instance) (
          (loglog_server_is_leader >= bool 0) * on (job, log) group_left ()
          max by (job, log) (loglog_space_live_bytes)))
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }} has {{ $value | humanize1024 }}B of spare disk space before streams refuse appends'
          description: >-
            The rest of the free space is reserved for snapshots. `loglog status` shows the live data
            of each log. Delete streams with `loglog streams delete PATH`, trim them, or add disk
            space. Appends resume automatically.

      - alert: LogLogSpaceHeld
        expr: >-
          max by (job, log) (loglog_space_reclaimable_bytes and loglog_space_is_held == 1)
          > 1024 * 1024 * 1024
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}{{ with $labels.log }} (log {{ . }}){{ end }} cannot reclaim {{ $value | humanize1024 }}B of superseded entries'
          description: >-
            `loglog status` names what holds them, and the remedy. If the data predates 0.4.0,
            run `loglog reclaim` without --log, or restart the nodes with --keep-history to keep them.

      - alert: LogLogFollowerBehind
        expr: loglog_follower_lag_bytes > 64 * 1024 * 1024
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.peer }}{{ with $labels.log }} (log {{ . }}){{ end }} is {{ $value | humanize1024 }}B behind the leader'
          description: >-
            Another failure may stop appends. Start the node if it is down; it catches up
            automatically. Otherwise check its disk and network latency.

      - alert: LogLogManyLeaderChanges
        expr: increase(loglog_server_leader_changes_seen_total[1h]) > 5
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }}{{ with $labels.log }} (log {{ . }}){{ end }} has seen {{ $value | humanize }} leader changes in the last hour'
          description: >-
            Check for restarts and for CPU, disk or network saturation. If short stalls are
            unavoidable, restart the nodes one at a time with a higher --election-timeout.

      - alert: LogLogSlowDisk
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le) (
          rate(loglog_disk_wal_fsync_duration_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'The 99th percentile of disk sync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}'
          description: >-
            Every append waits for a sync on a majority of the nodes. Stop the node, move its data
            directory to a faster or dedicated disk, and start it with the new --data.

      - alert: LogLogSlowNetwork
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, peer, le) (
          rate(loglog_network_peer_round_trip_time_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'The 99th percentile of the round-trip time from {{ $labels.instance }} to {{ $labels.peer }} is {{ $value | humanizeDuration }}'
          description: >-
            The link is congested or one of the nodes is overloaded. Until that is resolved, move
            leadership to an unaffected node with `loglog transfer ID`.

      - alert: LogLogDiskLosesData
        expr: sum without (log) (increase(loglog_repaired_bytes_total[1d])) > 0
        labels:
          severity: warning
        annotations:
          summary: 'The disk of {{ $labels.instance }} has returned corrupt data'
          description: >-
            The data was repaired from other nodes. If this recurs, confirm with `loglog status`
            that the other nodes are healthy, stop the node, replace the disk, and start the node
            with an empty data directory.

      - alert: LogLogArchiveFailing
        expr: loglog_archive_is_failing == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }}{{ with $labels.log }} (log {{ . }}){{ end }} cannot archive the log'
          description: >-
            Appends continue, but retention frees no disk space. `loglog status` shows the cause and
            its remedy. Test changed settings or credentials with `loglog serve --check`, then
            restart the nodes one at a time.

      # Keep the threshold well above --archive-interval.
      - alert: LogLogArchiveBehind
        expr: loglog_archive_lag_seconds > 900
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'The archive of {{ $labels.instance }}{{ with $labels.log }} (log {{ . }}){{ end }} is {{ $value | humanizeDuration }} behind'
          description: >-
            Newer entries would be lost with the nodes, and they fill the disks. Check `loglog
            status`, and restore the connection to the object store and the quorum of every log; the
            backlog is then uploaded automatically.

      - alert: LogLogQuorumInOneZone
        expr: max by (job, log) (loglog_zone_holds_quorum) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}{{ with $labels.log }} (log {{ . }}){{ end }} would lose its quorum with one zone'
          description: >-
            `loglog status`, without --log, names the zone and the commands that spread the log.
            For a named log, that is usually `loglog logs rebalance`.

      - alert: LogLogZoneMissing
        expr: loglog_zone_is_missing == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} has no zone, but other nodes do'
          description: >-
            Its replicas may share a zone with others unnoticed. Restart the node with --zone, and
            run `loglog status`.

      # Keep the threshold above the interval of consumers that run periodically.
      - alert: LogLogConsumerBehind
        expr: max by (job, log, feed, cursor) (loglog_cursor_oldest_wait_seconds) > 900
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Consumer {{ $labels.cursor }} of {{ $labels.job }} is {{ $value | humanizeDuration }} behind'
          description: >-
            Run `loglog cursors`. If the offset does not advance, `loglog cursors show NAME` prints
            the holder and the last error. Start the consumer if it has no holder, or run
            `loglog cursors remove NAME` if it is no longer used. Add --log for a named log, or
            --feed for a feed.

      # Keep the threshold above the duration of the slowest handler or scheduled job.
      - alert: LogLogGroupBehind
        expr: max by (job, group) (loglog_group_oldest_wait_seconds) > 900
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Consumer group {{ $labels.group }} of {{ $labels.job }} is {{ $value | humanizeDuration }} behind'
          description: >-
            Run `loglog groups show {{ $labels.group }}`. If streams are retrying, see the errors in
            the log of the application. Otherwise, if none is leased, start a worker; if others are
            pending, add workers or raise their concurrency. If the group is no longer used, run
            `loglog groups delete {{ $labels.group }}`.

      - alert: LogLogGroupNotStarted
        expr: max by (job, group) (loglog_group_is_scanning) == 1
        for: 20m
        labels:
          severity: warning
        annotations:
          summary: 'Consumer group {{ $labels.group }} of {{ $labels.job }} has not found all of its streams'
          description: >-
            No worker has run for long enough since the group or one of its shards was created, so
            its backlog is unknown. Start a worker. If the group is no longer used, run
            `loglog groups delete {{ $labels.group }}`.

      - alert: LogLogGroupParked
        expr: max by (job, group) (loglog_group_parked_streams) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'Consumer group {{ $labels.group }} of {{ $labels.job }} has stopped processing {{ $value }} of its streams'
          description: >-
            `loglog groups show {{ $labels.group }}` prints the errors. Fix the cause and run
            `loglog groups retry {{ $labels.group }}`, or skip the failed append with
            `loglog groups discard {{ $labels.group }} PATH`.

      - alert: LogLogGroupDeadLetters
        expr: max by (job, group) (loglog_group_dead_letters) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'Consumer group {{ $labels.group }} of {{ $labels.job }} has skipped {{ $value }} of its appends'
          description: >-
            `loglog groups show {{ $labels.group }}` prints the errors and the data. Fix the cause
            and run `loglog groups retry {{ $labels.group }}`, or delete the dead letters of a stream
            with `loglog groups discard {{ $labels.group }} PATH`.

      - alert: LogLogGroupMissesData
        expr: max by (job, group) (increase(loglog_group_missed_bytes_total[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: 'Consumer group {{ $labels.group }} of {{ $labels.job }} has missed about {{ $value | humanize1024 }}B in the last hour'
          description: >-
            Data was trimmed, dropped by a limit, deleted or expired before the group acknowledged it,
            and cannot be delivered. Run `loglog groups show {{ $labels.group }}`, and start or add
            workers. `loglog streams show PATH` prints the limits and expiry of a stream. If the
            group is no longer used, run `loglog groups delete {{ $labels.group }}`.

      - alert: LogLogJobKeysHigh
        expr: max by (job) (loglog_job_keys_used_ratio) >= 0.7
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The store of keys, locks and jobs of {{ $labels.job }} uses {{ $value | humanizePercentage }} of its key limit'
          description: >-
            At the limit, new jobs and application keys are refused. `loglog status` shows the queues with the most jobs.
            Remove finished jobs with `queue.clean()`, and set `removeOnComplete` and `removeOnFail`.
            If most jobs are waiting, start or add workers. If it shows many application keys, give them a `ttlMs`.

      - alert: LogLogCertificateExpires
        expr: loglog_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The certificate of {{ $labels.instance }} or its CA expires in {{ $value | humanizeDuration }}'
          description: >-
            `loglog status` says which. Renew a node's certificate with `loglog certs node`, and
            replace its files. A renewal does not outlast the CA: to replace that, follow "CA rotation"
            in docs/operations/security.md. Neither needs a restart.
