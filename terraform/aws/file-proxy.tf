# The SOCKS5 proxy for file transfers. Clients reach the instances directly, because both parties must connect to the same one.
locals {
  # Without var.file_proxy there are none, so that the user data stays the same and no instance is replaced.
  file_proxy_options = { for name, value in {
    "file_proxy.enabled" = true
    # The address is not on the instance's interface. cloud-init reads it from the instance metadata.
    "file_proxy.name" = "{{ ds.meta_data.public_ipv4 }}"
  } : name => value if var.file_proxy }

  file_proxy_port = try(var.options["file_proxy.port"], 7777)
}

resource "aws_vpc_security_group_ingress_rule" "file_proxy" {
  count             = var.file_proxy ? 1 : 0
  security_group_id = aws_security_group.all["machines"].id
  description       = "file transfer proxy"
  ip_protocol       = "tcp"
  from_port         = local.file_proxy_port
  to_port           = local.file_proxy_port
  cidr_ipv4         = "0.0.0.0/0"
  tags              = var.tags
}
