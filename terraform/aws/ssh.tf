# SSH through an EC2 Instance Connect Endpoint. It has no public address, and IAM decides who may use it.
# AWS allows one in each VPC, so the module creates none if var.vpc names one.
locals {
  existing_ssh_endpoint = local.own_vpc ? null : var.vpc.instance_connect_endpoint
  own_ssh_endpoint      = var.ssh_key != null && local.existing_ssh_endpoint == null
  shared_ssh_endpoint   = var.ssh_key != null && local.existing_ssh_endpoint != null
}

resource "aws_ec2_instance_connect_endpoint" "ssh" {
  count              = local.own_ssh_endpoint ? 1 : 0
  subnet_id          = local.subnet_ids["machines"][0]
  security_group_ids = [aws_security_group.ssh[0].id]
  tags               = local.tags

  # In a subnet with IPv6, AWS would choose dualstack, and then refuse the provider's default of preserve_client_ip.
  ip_address_type = "ipv4"
}

resource "aws_security_group" "ssh" {
  count       = local.own_ssh_endpoint ? 1 : 0
  name        = "${local.name}-ssh"
  description = "the way to a shell"
  vpc_id      = local.vpc_id
  tags        = merge(var.tags, { Name = "${local.name} ssh" })
}

resource "aws_vpc_security_group_egress_rule" "ssh" {
  count                        = local.own_ssh_endpoint ? 1 : 0
  security_group_id            = aws_security_group.ssh[0].id
  referenced_security_group_id = aws_security_group.all["machines"].id
  description                  = "ssh"
  ip_protocol                  = "tcp"
  from_port                    = 22
  to_port                      = 22
  tags                         = var.tags
}

resource "aws_vpc_security_group_ingress_rule" "ssh" {
  count                        = local.own_ssh_endpoint ? 1 : 0
  security_group_id            = aws_security_group.all["machines"].id
  referenced_security_group_id = aws_security_group.ssh[0].id
  description                  = "ssh"
  ip_protocol                  = "tcp"
  from_port                    = 22
  to_port                      = 22
  tags                         = var.tags
}

data "aws_security_group" "shared_ssh" {
  count = local.shared_ssh_endpoint ? 1 : 0
  id    = local.existing_ssh_endpoint.security_group_id
  lifecycle {
    postcondition {
      condition     = self.vpc_id == var.vpc.id
      error_message = "The security group ${self.id} of vpc.instance_connect_endpoint is in ${self.vpc_id}, not in ${var.vpc.id}."
    }
  }
}

# These are separate from the rules above. Terraform would try to delete the module's own group before it updated a rule that
# refers to it, and AWS refuses that.
resource "aws_vpc_security_group_egress_rule" "shared_ssh" {
  count                        = local.shared_ssh_endpoint ? (local.existing_ssh_endpoint.add_egress_rule ? 1 : 0) : 0
  security_group_id            = data.aws_security_group.shared_ssh[0].id
  referenced_security_group_id = aws_security_group.all["machines"].id
  description                  = "ssh to ${local.name}"
  ip_protocol                  = "tcp"
  from_port                    = 22
  to_port                      = 22
  tags                         = var.tags
}

resource "aws_vpc_security_group_ingress_rule" "shared_ssh" {
  count                        = local.shared_ssh_endpoint ? 1 : 0
  security_group_id            = aws_security_group.all["machines"].id
  referenced_security_group_id = data.aws_security_group.shared_ssh[0].id
  description                  = "ssh"
  ip_protocol                  = "tcp"
  from_port                    = 22
  to_port                      = 22
  tags                         = var.tags
}
