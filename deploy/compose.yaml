# Three nodes of `loglog serve`. See docs/guide/three-hosts.md#containers.
#   docker build --tag loglog:0.14.0 --file deploy/Dockerfile .
#   secret=$(docker run --rm loglog:0.14.0 secret) && (umask 077; echo "LOGLOG_SECRET=$secret" >> deploy/.env)
#   docker compose --file deploy/compose.yaml up --wait
# An application in the same network sets LOGLOG_CLUSTER=loglog1,loglog2,loglog3 and the same LOGLOG_SECRET.
x-node: &node
  image: loglog:0.14.0
  command: [serve]
  environment:
    LOGLOG_PEERS: loglog1,loglog2,loglog3
    LOGLOG_SECRET: ${LOGLOG_SECRET:?generate one with 'loglog secret', and save it in the file .env beside this one, such as deploy/.env}
    LOGLOG_HTTP: '[::]:7690'
    # For commands in the container: docker compose exec loglog1 loglog status
    LOGLOG_CLUSTER: loglog1,loglog2,loglog3
  read_only: true
  cap_drop: [ALL]
  restart: unless-stopped
  # A node hands over leadership and stops within 5 s.
  stop_grace_period: 15s
  # A node needs at least 320 MiB, and has smaller caches below 768 MiB.
  mem_limit: 1g
  healthcheck:
    # The image has no curl. A probe needs no credentials, and sends none.
    test:
      - CMD
      - node
      - --eval
      - >-
        https.get('https://127.0.0.1:7690/readyz', { rejectUnauthorized: false },
        ({ statusCode }) => process.exit(statusCode === 200 ? 0 : 1))
    interval: 5s
    timeout: 5s
    start_period: 60s

services:
  loglog1:
    <<: *node
    volumes: ['loglog1:/var/lib/loglog']
  loglog2:
    <<: *node
    volumes: ['loglog2:/var/lib/loglog']
  loglog3:
    <<: *node
    volumes: ['loglog3:/var/lib/loglog']

volumes:
  loglog1:
  loglog2:
  loglog3:
