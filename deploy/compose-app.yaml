# Three replicas of an application that calls `open`, each with an embedded node. See docs/guide/three-hosts.md#containers.
# Copy this file to compose.yaml in the application's directory, and set the command and the memory to its needs.
x-replica: &replica
  build: .
  command: [node, app.mjs]
  environment:
    LOGLOG_PEERS: app1,app2,app3
    LOGLOG_SECRET: ${LOGLOG_SECRET:?generate one with 'loglog secret', and save it in .env}
    # The image must have this directory, owned by the user. A new volume inherits that owner.
    LOGLOG_DATA: /var/lib/loglog
    LOGLOG_HTTP: '[::]:7690'
  user: '1000:1000'
  read_only: true
  cap_drop: [ALL]
  restart: unless-stopped
  # Running jobs get 30 s to finish. By default, Docker kills a container after 10 s.
  stop_grace_period: 40s
  # A small application and its node use up to 550 MiB of this, and need at least 320 MiB.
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

# Each replica is a service, because the replicas of one service have neither stable names nor volumes of their own.
services:
  app1:
    <<: *replica
    ports: ['3001:3000']
    volumes: ['app1:/var/lib/loglog']
  app2:
    <<: *replica
    ports: ['3002:3000']
    volumes: ['app2:/var/lib/loglog']
  app3:
    <<: *replica
    ports: ['3003:3000']
    volumes: ['app3:/var/lib/loglog']

volumes:
  app1:
  app2:
  app3:
