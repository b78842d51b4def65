output "first_login" {
  description = "The first account, and the command that shows its password."
  value = {
    account  = "${var.administrator}@${var.domain}"
    password = "aws secretsmanager get-secret-value --secret-id ${aws_secretsmanager_secret.all["password"].arn} --query SecretString --output text --region ${data.aws_region.here.region}"
  }
}

output "commands" {
  description = "Commands for the log and, with ssh_key or session_manager, for a shell and the console."
  value       = module.operations.commands
}

output "console_url" {
  description = "The address of the console for admin_networks. The API is at /api/v1 on the same port."
  value       = local.has_admin ? "https://${lookup(local.options, "public_name", var.domain)}:${local.admin_port}/console" : null
}

output "startup" {
  description = "Commands that wait for the service, and show why a launch failed. `apply` ends before the instances serve."
  value = {
    wait     = "aws elbv2 wait target-in-service --target-group-arn ${aws_lb_target_group.service["starttls"].arn} --region ${data.aws_region.here.region}"
    launches = "aws autoscaling describe-scaling-activities --auto-scaling-group-name ${local.name} --max-items 5 --region ${data.aws_region.here.region}"
  }
}

output "replacement" {
  description = "The command that shows how far the replacement of machines is: `apply` ends before it does."
  value       = "aws autoscaling describe-instance-refreshes --auto-scaling-group-name ${local.name} --max-records 1 --region ${data.aws_region.here.region}"
}

output "host_meta" {
  description = "Files that the web site of the domain should serve, so that clients in browsers find this service (XEP-0156)."
  value = var.whole_domain ? null : {
    "/.well-known/host-meta" = join("", concat(
      ["<XRD xmlns='http://docs.oasis-open.org/ns/xri/xrd-1.0'>"],
      [for rel, href in local.browser_ways : "<Link rel='${rel}' href='${href}'/>"],
      ["</XRD>"],
    ))
    "/.well-known/host-meta.json" = jsonencode({ links = [for rel, href in local.browser_ways : { rel = rel, href = href }] })
  }
}

output "database" {
  description = "The RDS instance, the secret with its password, and the name of the snapshot that `destroy` leaves."
  value = {
    identifier     = aws_db_instance.main.identifier
    address        = aws_db_instance.main.address
    reader_address = one(aws_db_instance.reader[*].address)
    secret_arn     = local.database_secret
    final_snapshot = aws_db_instance.main.final_snapshot_identifier
  }
}

output "bucket" {
  description = "The S3 bucket with the uploads, the server's backups and the binary."
  value       = { name = aws_s3_bucket.main.bucket, arn = aws_s3_bucket.main.arn }
}

output "load_balancer" {
  description = "The Network Load Balancer. `dns_name` and `zone_id` are the target of a CNAME or alias record."
  value       = { arn = aws_lb.main.arn, dns_name = aws_lb.main.dns_name, zone_id = aws_lb.main.zone_id }
}

output "autoscaling_group" {
  description = "The Auto Scaling group of the members."
  value       = { name = aws_autoscaling_group.members.name, arn = aws_autoscaling_group.members.arn }
}

output "security_groups" {
  description = "The IDs of the security groups, to which you can add rules."
  value = {
    load_balancer = aws_security_group.all["balancer"].id
    instances     = aws_security_group.all["machines"].id
    database      = aws_security_group.all["database"].id
    # Null unless the module creates the endpoint.
    instance_connect_endpoint = one(aws_security_group.ssh[*].id)
  }
}

output "role" {
  description = "The IAM role of the instances, to which you can attach additional policies."
  value       = { name = aws_iam_role.machine.name, arn = aws_iam_role.machine.arn }
}

output "vpc" {
  description = "The VPC, and the subnets and security groups of the load balancer, the instances and the database."
  value = {
    id                              = local.vpc_id
    load_balancer_subnet_ids        = local.subnet_ids["balancer"]
    instance_subnet_ids             = local.subnet_ids["machines"]
    database_subnet_ids             = local.subnet_ids["database"]
    s3_endpoint_id                  = local.s3_endpoint_id
    load_balancer_security_group_id = aws_security_group.all["balancer"].id
    instance_security_group_id      = aws_security_group.all["machines"].id
    database_security_group_id      = aws_security_group.all["database"].id
  }
}

locals {
  browser_ways = {
    "urn:xmpp:alt-connections:websocket" = "wss://${local.names.chat}/ws"
    "urn:xmpp:alt-connections:xbosh"     = "https://${local.names.chat}/bosh"
  }
}
