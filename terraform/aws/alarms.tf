# RDS adds storage when a tenth is left, which is at least 2 GiB. Less than 1 GiB means that it cannot, or not fast enough.
resource "aws_cloudwatch_metric_alarm" "database_disk" {
  for_each = merge(
    { database = aws_db_instance.main.identifier },
    { for one in aws_db_instance.reader : "reader" => one.identifier },
    { for name, one in aws_db_instance.archive : "archive-${name}" => one.identifier },
  )
  alarm_name          = "${local.name}-${each.key}-disk"
  alarm_description   = "The ${each.key} of ${var.domain} has less than 1 GiB of free storage."
  namespace           = "AWS/RDS"
  metric_name         = "FreeStorageSpace"
  dimensions          = { DBInstanceIdentifier = each.value }
  statistic           = "Minimum"
  comparison_operator = "LessThanThreshold"
  threshold           = pow(1024, 3)
  period              = 60
  evaluation_periods  = 5
  alarm_actions       = var.alarm_actions
  ok_actions          = var.alarm_actions
  tags                = local.tags
}

# The Auto Scaling group does not replace an instance whose server is unhealthy, so an operator has to look at it. All target
# groups use the same health check.
resource "aws_cloudwatch_metric_alarm" "members" {
  for_each = {
    unhealthy = {
      description = "A member of ${var.domain} fails its health check."
      metric      = "UnHealthyHostCount", statistic = "Maximum", comparison = "GreaterThanThreshold", threshold = 0
      missing     = "notBreaching"
    }
    too-few = {
      description = "${var.domain} has fewer than three healthy members."
      metric      = "HealthyHostCount", statistic = "Minimum", comparison = "LessThanThreshold", threshold = 3
      missing     = "breaching" # A target group without targets reports nothing.
    }
  }
  alarm_name          = "${local.name}-members-${each.key}"
  alarm_description   = each.value.description
  namespace           = "AWS/NetworkELB"
  metric_name         = each.value.metric
  dimensions          = { LoadBalancer = aws_lb.main.arn_suffix, TargetGroup = aws_lb_target_group.service["starttls"].arn_suffix }
  statistic           = each.value.statistic
  comparison_operator = each.value.comparison
  threshold           = each.value.threshold
  treat_missing_data  = each.value.missing
  period              = 60
  evaluation_periods  = 5
  alarm_actions       = var.alarm_actions
  ok_actions          = var.alarm_actions
  tags                = local.tags
}
