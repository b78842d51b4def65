# One server with certificates from Let's Encrypt. Edit config/eider.toml first; see docs/deploy/containers.md.
# compose.override.yaml replaces `ports` and `sysctls` with the host's network.
name: eider

services:
  eider:
    image: eider:0.7.0
    pull_policy: never # no image is published; remove this line if you use your own registry
    restart: unless-stopped
    environment:
      EIDER_CONFIG: /etc/eider/eider.toml
      CREDENTIALS_DIRECTORY: /etc/eider/secrets # optional: a file for each secret option
    ports:
      - "80:80" # ACME challenges
      - "443:443" # web client and uploads
      - "5222-5223:5222-5223" # clients
      - "5269-5270:5269-5270" # federation
      - "3478:3478" # calls: STUN and TURN
      - "3478:3478/udp"
      - "5349:5349" # calls: TURN over TLS
      - "61000-61099:61000-61099/udp" # calls: the relay ports in config/eider.toml
      # - "7777:7777" # the file transfer proxy, if config/eider.toml enables it
    volumes:
      - data:/eider-data
      - ./config:/etc/eider:ro,z
    init: true # reaps the orphans of hook programs
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    sysctls:
      net.ipv4.ip_unprivileged_port_start: 0 # ports 80 and 443 without a capability
    stop_grace_period: 35s # shutdown.grace_seconds, which is 20, plus 15

volumes:
  data:
