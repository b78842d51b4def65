# Three members behind a load balancer, with PostgreSQL and a bucket. It serves `localhost` to this machine only, for trying a
# cluster out. Run ./prepare first; see docs/deploy/containers.md.
# Calls and file transfers are not relayed, because each member would need a public address of its own.
name: eider-cluster

x-member: &member
  image: eider:0.7.0
  pull_policy: never # no image is published; remove this line if you use your own registry
  restart: unless-stopped # a member that loses contact with the majority exits
  depends_on:
    database: {condition: service_healthy}
    bucket: {condition: service_started}
  environment:
    EIDER_CONFIG: /etc/eider/eider.toml
    EIDER_STORAGE__PASSWORD: ${DATABASE_PASSWORD:?run ./prepare first}
    EIDER_CLUSTER__JOIN_SECRET: ${JOIN_SECRET:?run ./prepare first}
    EIDER_UPLOADS__BUCKET__SECRET_KEY: ${BUCKET_SECRET_KEY:?run ./prepare first}
    SSL_CERT_FILE: /certificates/ca.pem # to trust the bucket
  init: true # reaps the orphans of hook programs
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 75s # shutdown.grace_seconds, which is 60 on a member, plus 15

services:
  eider1:
    <<: *member
    volumes:
      - eider1:/eider-data
      - &config ./config:/etc/eider:ro,z
      - &certificates ./private/certificates:/certificates:ro,z
  eider2:
    <<: *member
    volumes: [eider2:/eider-data, *config, *certificates]
  eider3:
    <<: *member
    volumes: [eider3:/eider-data, *config, *certificates]

  load-balancer:
    image: docker.io/library/haproxy:3.2
    restart: unless-stopped
    depends_on:
      eider1: {condition: service_healthy}
      eider2: {condition: service_healthy}
      eider3: {condition: service_healthy}
    ports:
      - "127.0.0.1:5222-5223:5222-5223"
      - "127.0.0.1:5443:5443"
    volumes:
      - ./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro,z

  database:
    image: docker.io/library/postgres:18
    restart: unless-stopped
    environment:
      POSTGRES_USER: eider
      POSTGRES_PASSWORD: ${DATABASE_PASSWORD:?run ./prepare first}
    healthcheck:
      # Over TCP, because the temporary server that creates the database listens only on a Unix socket.
      test: [CMD, pg_isready, --host=127.0.0.1, --username=eider]
      start_period: 2m
    volumes:
      - database:/var/lib/postgresql

  bucket:
    image: docker.io/versity/versitygw:v1.8.0
    restart: unless-stopped
    # Each directory in /buckets is a bucket.
    command: [posix, /buckets]
    environment:
      ROOT_ACCESS_KEY: eider
      ROOT_SECRET_KEY: ${BUCKET_SECRET_KEY:?run ./prepare first}
      VGW_CERT: /certificates/localhost.crt
      VGW_KEY: /certificates/localhost.key
      VGW_CORS_ALLOW_ORIGIN: "*"
    # Members and clients must reach the bucket under the same name and port.
    networks:
      default: {aliases: [s3.localhost]}
    ports:
      - "127.0.0.1:7070:7070"
    volumes:
      - uploads:/buckets/uploads
      - *certificates

volumes:
  eider1:
  eider2:
  eider3:
  database:
  uploads:
