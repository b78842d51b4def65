module "binary" {
  source = "./modules/binary"
  path   = var.binary
}

locals {
  machine = {
    "x86-64" = { image = "amd64", type = "t3.small" }
    "arm64"  = { image = "arm64", type = "t4g.small" }
  }[module.binary.architecture]

  # The group waits at both until the server answers, which knows them by these names. A machine whose server never does is
  # given up, so that a program which does not start gets no further than that one.
  hooks = {
    begins = { transition = "autoscaling:EC2_INSTANCE_LAUNCHING", unanswered = "ABANDON" }
    ends   = { transition = "autoscaling:EC2_INSTANCE_TERMINATING", unanswered = "CONTINUE" }
  }
  leave_seconds = 600

  # This module sets renamed options by their old names, which every release accepts. The server refuses both names together,
  # so a new name in var.options is translated, and then overrides the module's value.
  old_names = {
    "cluster.cloud_provider"    = "cluster.machine"
    "cluster.autoscaling_group" = "cluster.machine_group"
    "hosts.additional_names"    = "hosts.further_names"
  }
  overrides = { for name, value in var.options : lookup(local.old_names, name, name) => value }

  options = merge({
    "data_directory"           = "/var/lib/eider"
    "storage.engine"           = "postgres"
    "storage.dsn"              = local.database_address
    "storage.password"         = "aws-secret:${local.database_secret}#password"
    "storage.standby"          = "managed"
    "cluster.join_secret"      = "aws-secret:${aws_secretsmanager_secret.all["join"].arn}"
    "cluster.zone"             = "{{ v1.availability_zone }}"
    "cluster.machine"          = "aws"
    "cluster.machine_group"    = local.name
    "cluster.leave_seconds"    = local.leave_seconds
    "acme.agree_terms"         = var.agree_terms
    "acme.dns"                 = "route53"
    "acme.dns_zone"            = var.zone_id
    "uploads.bucket.name"      = aws_s3_bucket.main.bucket
    "uploads.bucket.region"    = data.aws_region.here.region
    "uploads.bucket.prefix"    = local.uploads
    "first_account.address"    = "${var.administrator}@${var.domain}"
    "first_account.password"   = "aws-secret:${aws_secretsmanager_secret.all["password"].arn}"
    "listeners.health.enabled" = true
    "listeners.health.port"    = local.health_port
    "listeners.plain.enabled"  = true
    "listeners.plain.port"     = local.services.plain.port
    "hosts.name"               = var.domain
    "hosts.admins"             = ["${var.administrator}@${var.domain}"]
    "hosts.further_names"      = values(local.names)
    "hosts.upload_address"     = "https://${local.names.files}"
  }, var.reader ? { "storage.reader_dsn" = local.reader_address } : {}, local.calls_options, local.file_proxy_options, local.overrides)

  user_data = templatefile("${path.module}/user-data.yaml.tftpl", {
    options        = local.options
    services       = { for name, service in local.services : name => service if service.listener != "plain" }
    proxy_networks = local.balancer_ranges
    files          = local.files
    ssh_key        = var.ssh_key
    disk           = null
  })
}

data "aws_ami" "debian" {
  owners      = ["136693071363"] # Debian, see https://wiki.debian.org/Cloud/AmazonEC2Image
  most_recent = true
  filter {
    name   = "name"
    values = ["debian-13-${local.machine.image}-*"]
  }
}

# The image found first is kept: else machines would be replaced because Debian has published a newer one.
resource "terraform_data" "image" {
  input            = data.aws_ami.debian.id
  triggers_replace = local.machine.image
  lifecycle {
    ignore_changes = [input]
  }
}

resource "aws_launch_template" "machine" {
  name          = local.name
  image_id      = terraform_data.image.output
  instance_type = coalesce(var.machine_type, local.machine.type)
  user_data     = base64encode(local.user_data)
  tags          = local.tags

  iam_instance_profile {
    name = aws_iam_instance_profile.machine.name
  }
  network_interfaces {
    associate_public_ip_address = !var.nat
    security_groups             = [aws_security_group.all["machines"].id]
    delete_on_termination       = true
  }
  block_device_mappings {
    device_name = "/dev/xvda" # the system's disk in Debian's images
    ebs {
      volume_type = "gp3"
      volume_size = 20
      encrypted   = true
    }
  }
  # The keys of its role are told to the machine itself alone, and only in a session.
  metadata_options {
    http_endpoint               = "enabled"
    http_tokens                 = "required"
    http_put_response_hop_limit = 1
  }
  tag_specifications {
    resource_type = "instance"
    tags          = local.tags
  }
  tag_specifications {
    resource_type = "volume"
    tags          = local.tags
  }

  lifecycle {
    precondition {
      condition     = length(replace(base64encode(local.user_data), "=", "")) * 3 / 4 < 16385
      error_message = "The user data exceeds the 16 KiB that AWS allows. Shorten options or ssh_key."
    }
  }
}

resource "aws_autoscaling_group" "members" {
  name                = local.name
  min_size            = 3
  max_size            = var.members_max
  vpc_zone_identifier = local.subnet_ids["machines"]
  target_group_arns   = [for group in aws_lb_target_group.service : group.arn]
  # Never the balancer's: an outage that all members share would then destroy the disks of all.
  health_check_type       = "EC2"
  default_instance_warmup = 60
  # The first machines found the cluster, which takes them as long as any start.
  wait_for_capacity_timeout = "20m"

  launch_template {
    id      = aws_launch_template.machine.id
    version = aws_launch_template.machine.latest_version
  }

  # Part of the group, for a hook made beside it would come too late for the first machines.
  dynamic "initial_lifecycle_hook" {
    for_each = local.hooks
    content {
      name                 = initial_lifecycle_hook.key
      lifecycle_transition = initial_lifecycle_hook.value.transition
      default_result       = initial_lifecycle_hook.value.unanswered
      heartbeat_timeout    = local.leave_seconds
    }
  }

  # New before old, and one at a time: a tenth of any number up to ten is one machine.
  instance_maintenance_policy {
    min_healthy_percentage = 100
    max_healthy_percentage = 110
  }
  instance_refresh {
    strategy = "Rolling"
    preferences {
      min_healthy_percentage = 100
      max_healthy_percentage = 110
      skip_matching          = true
    }
  }

  # When all members leave at once, none can hand over. Each waits for leave_seconds, and a hook that is not answered takes as
  # long again.
  timeouts {
    delete = "40m"
  }

  lifecycle {
    precondition {
      condition     = local.own_vpc || length(local.existing_zones.machines) >= 3
      error_message = "vpc.instance_subnet_ids must cover three availability zones, so that the cluster survives the loss of one."
    }
    precondition {
      condition     = length(setsubtract(local.existing_zones.machines, local.existing_zones.balancer)) == 0
      error_message = "vpc.load_balancer_subnet_ids needs a subnet in each zone of the instances. Other zones get no traffic."
    }
  }

  # What a machine needs from its first second on.
  depends_on = [
    aws_iam_role_policy.machine,
    aws_route_table_association.open,
    aws_route_table_association.nat,
    aws_s3_bucket_policy.main,
    aws_s3_object.machine,
    aws_secretsmanager_secret_version.all,
    aws_vpc_endpoint.bucket,
    aws_vpc_security_group_egress_rule.machines,
    aws_vpc_security_group_ingress_rule.inside,
  ]
}

resource "aws_autoscaling_policy" "busy" {
  name                   = "busy"
  autoscaling_group_name = aws_autoscaling_group.members.name
  policy_type            = "TargetTrackingScaling"
  target_tracking_configuration {
    target_value = 60
    predefined_metric_specification {
      predefined_metric_type = "ASGAverageCPUUtilization"
    }
  }
}
