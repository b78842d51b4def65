# Uses the host's network, so that Docker starts no proxy process for each port. Copy this file to compose.override.yaml.
# The host must let the server bind ports 80 and 443; see docs/deploy/containers.md.
services:
  eider:
    network_mode: host
    ports: !reset []
    sysctls: !reset {}
