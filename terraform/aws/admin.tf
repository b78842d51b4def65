# The console and the API on the load balancer, for var.admin_networks only.
locals {
  admin_port = try(var.options["listeners.http.port"], 5280)
  has_admin  = length(var.admin_networks) > 0
}

resource "aws_vpc_security_group_ingress_rule" "admin" {
  for_each          = toset(var.admin_networks)
  security_group_id = aws_security_group.all["balancer"].id
  description       = "console and API"
  ip_protocol       = "tcp"
  from_port         = local.admin_port
  to_port           = local.admin_port
  cidr_ipv4         = strcontains(each.key, ":") ? null : each.key
  cidr_ipv6         = strcontains(each.key, ":") ? each.key : null
  tags              = var.tags
}

resource "aws_lb_listener" "admin" {
  count             = local.has_admin ? 1 : 0
  load_balancer_arn = aws_lb.main.arn
  protocol          = "TCP"
  port              = local.admin_port
  tags              = var.tags
  default_action {
    type             = "forward"
    target_group_arn = aws_lb_target_group.admin[0].arn
  }
}

resource "aws_lb_target_group" "admin" {
  count                = local.has_admin ? 1 : 0
  name_prefix          = "eider-"
  vpc_id               = local.vpc_id
  protocol             = "TCP"
  port                 = local.admin_port
  deregistration_delay = local.balancer_lag_seconds
  tags                 = merge(var.tags, { Name = "${local.name} admin" })
  # This listener accepts no PROXY header, but login limits and the audit log need the client's address.
  preserve_client_ip = "true"

  # On the port itself, because instances that are older than admin_networks do not listen on it.
  health_check {
    protocol            = "HTTP"
    path                = "/readyz"
    interval            = 10
    timeout             = 5
    healthy_threshold   = 2
    unhealthy_threshold = 2
  }

  lifecycle {
    create_before_destroy = true
  }
}
