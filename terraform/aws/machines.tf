module "binary" {
  source = "./modules/binary"
  path   = var.binary
  sha256 = var.binary_sha256
}

module "options" {
  source        = "./modules/options"
  options       = var.options
  user_data     = local.user_data
  binary        = var.binary
  binary_sha256 = var.binary_sha256
  local_binary  = var.local_binary
}

module "operations" {
  source             = "./modules/operations"
  name               = local.name
  domain             = var.domain
  zone_id            = var.zone_id
  architecture       = local.machine.image
  admin_port         = local.admin_port
  srv_records        = local.srv_records
  ssh_endpoint       = length(aws_security_group.ssh) + length(data.aws_security_group.shared_ssh) > 0
  session_manager    = var.session_manager
  admin_networks     = var.admin_networks
  log_retention_days = var.log_retention_days
  kms_key_arn        = local.kms_key_arn
  additional_domains = var.additional_domains
  files              = var.files
  tags               = var.tags
}

data "aws_default_tags" "provider" {}

locals {
  # The provider applies its default tags neither to a group nor to the resources that the group launches.
  instance_tags = merge(data.aws_default_tags.provider.tags, local.tags)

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
  # Also the timeout of both hooks. It must outlast a boot, and the five minutes that a start can wait for the backup destination.
  # Changing a hook replaces the group, with every member's disk.
  leave_seconds = 600

  options = merge({
    "data_directory"            = "/var/lib/eider"
    "storage.engine"            = "postgres"
    "storage.dsn"               = local.database_address
    "storage.password"          = "aws-secret:${local.database_secret}#password"
    "storage.standby"           = var.multi_az ? "managed" : "visible"
    "backup.by_provider"        = true
    "cluster.join_secret"       = "aws-secret:${local.join_secret_arn}"
    "cluster.zone"              = "{{ v1.availability_zone }}"
    "cluster.cloud_provider"    = "aws"
    "cluster.autoscaling_group" = local.name
    "cluster.leave_seconds"     = local.leave_seconds
    "acme.agree_terms"          = var.agree_terms
    "uploads.bucket.name"       = aws_s3_bucket.main.bucket
    "uploads.bucket.region"     = data.aws_region.here.region
    "uploads.bucket.prefix"     = local.uploads
    "first_account.address"     = "${var.administrator}@${var.domain}"
    "first_account.password"    = "aws-secret:${aws_secretsmanager_secret.all["password"].arn}"
    "listeners.health.enabled"  = true
    "listeners.health.port"     = local.health_port
    "listeners.plain.enabled"   = true
    "listeners.plain.port"      = local.services.plain.port
    "alerts.recipients"         = ["${var.administrator}@${var.domain}"]
    "hosts.name"                = var.domain
    "hosts.admins"              = ["${var.administrator}@${var.domain}"]
    "hosts.additional_names"    = values(local.names)
    "hosts.upload_address"      = "https://${local.names.files}"
    }, var.reader ? { "storage.reader_dsn" = local.reader_address } : {},
    var.auto_recover ? { "cluster.auto_recover" = true } : {},
    local.name_options, local.calls_options, local.file_proxy_options, local.backup_options, var.options, local.source_options,
    local.archive_options,
  )

  user_data = templatefile("${path.module}/user-data.yaml.tftpl", {
    options        = merge(module.operations.options, local.options)
    services       = { for name, service in local.services : name => service if service.listener != "plain" }
    proxy_networks = local.balancer_ranges
    files          = merge(local.files, module.binary.remote_files)
    binary_is_url  = length(module.binary.remote_files) > 0
    ssh_key        = var.ssh_key
    disk           = null
  })
}

data "aws_ami" "debian" {
  owners             = var.ami_id == null ? ["136693071363"] : null # Debian, see https://wiki.debian.org/Cloud/AmazonEC2Image
  most_recent        = true
  include_deprecated = var.ami_id != null
  filter {
    name   = var.ami_id == null ? "name" : "image-id"
    values = [coalesce(var.ami_id, "debian-13-${local.machine.image}-*")]
  }
  lifecycle {
    postcondition {
      condition     = replace(self.architecture, "_", "-") == module.binary.architecture
      error_message = "The image ${self.id} is for ${self.architecture}, but the binary is for ${module.binary.architecture}."
    }
  }
}

# The image found first is kept: else machines would be replaced because Debian has published a newer one.
resource "terraform_data" "image" {
  input            = data.aws_ami.debian.id
  triggers_replace = coalesce(var.ami_id, local.machine.image)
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
    device_name = data.aws_ami.debian.root_device_name
    ebs {
      volume_type = "gp3"
      volume_size = var.disk_gib
      encrypted   = true
      kms_key_id  = local.kms_key_arn
    }
  }
  # The keys of its role are told to the machine itself alone, and only in a session.
  metadata_options {
    http_endpoint               = "enabled"
    http_tokens                 = "required"
    http_put_response_hop_limit = 1
  }
  dynamic "tag_specifications" {
    for_each = ["instance", "volume", "network-interface"]
    content {
      resource_type = tag_specifications.value
      tags          = local.instance_tags
    }
  }

  lifecycle {
    precondition {
      condition     = length(replace(base64encode(local.user_data), "=", "")) * 3 / 4 < 16385
      error_message = "The user data exceeds the 16 KiB that AWS allows. Shorten options, files or ssh_key."
    }
  }
  depends_on = [module.options]
}

resource "aws_autoscaling_group" "members" {
  name                = local.name
  min_size            = var.members_min
  max_size            = var.members_max
  vpc_zone_identifier = local.subnet_ids["machines"]
  target_group_arns   = concat([for group in aws_lb_target_group.service : group.arn], aws_lb_target_group.admin[*].arn)
  # Never the balancer's: an outage that all members share would then destroy the disks of all.
  health_check_type = "EC2"
  # An old instance is terminated only when the load balancer uses its replacement.
  default_instance_warmup = local.balancer_lag_seconds
  # No waiting: a failed launch, a timeout or an interrupt would taint the group. The next apply would then replace it, with every
  # member's disk. AWS retries failed launches by itself, and the first launch in a new account often fails.
  wait_for_capacity_timeout = "0"

  launch_template {
    id      = aws_launch_template.machine.id
    version = aws_launch_template.machine.latest_version
  }

  dynamic "tag" {
    for_each = local.instance_tags
    content {
      key                 = tag.key
      value               = tag.value
      propagate_at_launch = false # The launch template tags the instances.
    }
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
    aws_s3_bucket_server_side_encryption_configuration.main,
    aws_s3_object.machine,
    aws_secretsmanager_secret_version.all,
    aws_secretsmanager_secret_version.join_pair,
    aws_vpc_endpoint.bucket,
    aws_vpc_security_group_egress_rule.machines,
    aws_vpc_security_group_ingress_rule.inside,
  ]
}
