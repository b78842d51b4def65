# STUN and TURN for calls. Clients reach the instances directly, because a relayed address belongs to one instance, and the load
# balancer forwards only TCP.
locals {
  # Without var.calls there are none, so that the user data stays the same and no instance is replaced.
  calls_options = { for name, value in {
    "calls.enabled" = true
    # The address is not on the instance's interface. cloud-init reads it from the instance metadata.
    "calls.public_addresses" = ["{{ ds.meta_data.public_ipv4 }}"]
    # An instance has no DNS name, and so no certificate that clients would accept.
    "calls.tls_port" = 0
  } : name => value if var.calls }

  turn_port = try(var.options["calls.port"], 3478)
  calls_ports = {
    tcp = { protocol = "tcp", first = local.turn_port, last = local.turn_port }
    udp = { protocol = "udp", first = local.turn_port, last = local.turn_port }
    relay = {
      protocol = "udp"
      first    = try(var.options["calls.first_relay_port"], 49152)
      last     = try(var.options["calls.last_relay_port"], 65535)
    }
  }
}

resource "aws_vpc_security_group_ingress_rule" "calls" {
  for_each          = { for name, ports in local.calls_ports : name => ports if var.calls }
  security_group_id = aws_security_group.all["machines"].id
  description       = "calls"
  ip_protocol       = each.value.protocol
  from_port         = each.value.first
  to_port           = each.value.last
  cidr_ipv4         = "0.0.0.0/0"
  tags              = var.tags
}
