locals {
  # A Network Load Balancer needs up to three minutes to start sending connections to an instance, and about two to stop.
  balancer_lag_seconds = 180
}

resource "aws_lb" "main" {
  name_prefix                      = "eider-"
  load_balancer_type               = "network"
  ip_address_type                  = local.ipv6 ? "dualstack" : "ipv4"
  subnets                          = local.subnet_ids["balancer"]
  security_groups                  = [aws_security_group.all["balancer"].id]
  enable_cross_zone_load_balancing = true
  tags                             = local.tags
}

resource "aws_lb_listener" "service" {
  for_each          = local.services
  load_balancer_arn = aws_lb.main.arn
  protocol          = "TCP"
  port              = each.value.port
  # The server looks after clients that have been silent for 5 minutes; here they must not have been forgotten by then.
  tcp_idle_timeout_seconds = 1200
  tags                     = var.tags
  default_action {
    type             = "forward"
    target_group_arn = aws_lb_target_group.service[each.key].arn
  }
}

resource "aws_lb_target_group" "service" {
  for_each    = local.services
  name_prefix = "eider-"
  vpc_id      = local.vpc_id
  protocol    = "TCP"
  port        = each.value.port
  tags        = merge(var.tags, { Name = "${local.name} ${each.key}" })

  # The header tells the client's address. It has to come from the balancer's own, the only ones that are believed. The plain port
  # does nothing that depends on it, and takes none.
  proxy_protocol_v2  = each.value.listener != "plain"
  preserve_client_ip = "false"

  # The termination hook opens after this delay, and the member serves until then.
  deregistration_delay = local.balancer_lag_seconds

  # A member that ends lets its clients go by itself, so that they resume elsewhere. Nobody else may cut them off: not when a
  # member is taken out, nor when all of them seem ill at once.
  connection_termination = false
  target_health_state {
    enable_unhealthy_connection_termination = false
    unhealthy_draining_interval             = 360000 # The maximum. Connections are kept only for this many seconds.
  }

  health_check {
    protocol            = "HTTP"
    port                = local.health_port
    path                = "/readyz"
    interval            = 10
    timeout             = 5 # by itself it would be as long as the interval, which is refused
    healthy_threshold   = 2
    unhealthy_threshold = 2
  }

  lifecycle {
    create_before_destroy = true
  }
}
