# SSH through an EC2 Instance Connect Endpoint, which needs no agent. With Session Manager, SSH uses that instead.
locals {
  ssh_endpoint = var.session_manager ? false : var.ssh_key != null
}

resource "aws_ec2_instance_connect_endpoint" "ssh" {
  count              = local.ssh_endpoint ? 1 : 0
  subnet_id          = aws_subnet.main.id
  security_group_ids = [aws_security_group.ssh[0].id]
  tags               = local.tags

  # In a subnet with IPv6, AWS would choose dualstack, and then refuse the provider's default of preserve_client_ip.
  ip_address_type = "ipv4"
}

resource "aws_security_group" "ssh" {
  count       = local.ssh_endpoint ? 1 : 0
  name        = "${local.name}-ssh"
  description = "EC2 Instance Connect Endpoint"
  vpc_id      = aws_vpc.main.id
  tags        = merge(var.tags, { Name = "${local.name} ssh" })
}

resource "aws_vpc_security_group_egress_rule" "ssh" {
  count                        = local.ssh_endpoint ? 1 : 0
  security_group_id            = aws_security_group.ssh[0].id
  referenced_security_group_id = aws_security_group.machine.id
  description                  = "ssh"
  ip_protocol                  = "tcp"
  from_port                    = 22
  to_port                      = 22
  tags                         = var.tags
}

resource "aws_vpc_security_group_ingress_rule" "ssh" {
  count                        = local.ssh_endpoint ? 1 : 0
  security_group_id            = aws_security_group.machine.id
  referenced_security_group_id = aws_security_group.ssh[0].id
  description                  = "ssh"
  ip_protocol                  = "tcp"
  from_port                    = 22
  to_port                      = 22
  tags                         = var.tags
}
