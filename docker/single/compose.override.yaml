# Compose applies this file on top of compose.yaml. With the host's network, Docker starts no proxy process for each port.
# The host must let the server bind ports 80 and 443; see docs/deploy/containers.md. To publish ports instead, delete this file.
services:
  eider:
    network_mode: host
    ports: !reset []
    sysctls: !reset {}
