# The smallest service: one machine with SQLite, on a disk that outlives it, at one address. It has a network of its own.
terraform {
  required_version = ">= 1.11"
  required_providers {
    aws = {
      source  = "hashicorp/aws"
      version = "~> 6.25"
    }
  }
}

module "binary" {
  source = "../../modules/binary"
  path   = var.binary
  sha256 = var.binary_sha256
}

module "options" {
  source        = "../../modules/options"
  options       = var.options
  user_data     = local.user_data
  binary        = var.binary
  binary_sha256 = var.binary_sha256
  local_binary  = var.local_binary
}

module "operations" {
  source             = "../../modules/operations"
  name               = local.name
  domain             = var.domain
  zone_id            = var.zone_id
  architecture       = "arm64"
  admin_port         = local.admin_port
  srv_records        = local.records
  ssh_endpoint       = length(aws_security_group.ssh) > 0
  session_manager    = var.session_manager
  admin_networks     = var.admin_networks
  log_retention_days = var.log_retention_days
  additional_domains = var.additional_domains
  files              = var.files
  tags               = var.tags
}

locals {
  name = "eider-${var.domain}"
  tags = merge(var.tags, { Name = local.name })
  chat = "xmpp.${var.domain}"
  # Remote servers look up group chats and pubsub by these names.
  subdomains = ["conference.${var.domain}", "pubsub.${var.domain}"]

  services = {
    starttls    = { port = 5222, listener = "c2s", tls = "starttls" }
    tls         = { port = 5223, listener = "c2s", tls = "direct" }
    web         = { port = 443, listener = "web", tls = "direct" }
    servers     = { port = 5269, listener = "s2s", tls = "starttls" }
    servers_tls = { port = 5270, listener = "s2s", tls = "direct" }
  }
  records = {
    "_xmpp-client._tcp"  = ["5 0 5222 ${local.chat}."]
    "_xmpps-client._tcp" = ["5 0 5223 ${local.chat}.", "10 0 443 ${local.chat}."]
    "_xmpp-server._tcp"  = ["5 0 5269 ${local.chat}."]
    "_xmpps-server._tcp" = ["5 0 5270 ${local.chat}."]
  }

  # The instance gets its fixed address only after it has started, so the relay finds that address by this name.
  calls_options = { for name, value in { "calls.enabled" = true, "calls.name" = local.chat } : name => value if var.calls }
  turn_port     = try(var.options["calls.port"], 3478)
  turn_tls_port = try(var.options["calls.tls_port"], 5349)
  calls_ports = {
    tcp = { protocol = "tcp", first = local.turn_port, last = local.turn_port }
    tls = { protocol = "tcp", first = local.turn_tls_port, last = local.turn_tls_port }
    udp = { protocol = "udp", first = local.turn_port, last = local.turn_port }
    relay = {
      protocol = "udp"
      first    = try(var.options["calls.first_relay_port"], 49152)
      last     = try(var.options["calls.last_relay_port"], 65535)
    }
  }
  admin_port      = try(var.options["listeners.http.port"], 5280)
  file_proxy_port = try(var.options["file_proxy.port"], 7777)

  file_proxy_options = { for name, value in { "file_proxy.enabled" = true, "file_proxy.name" = local.chat } : name => value if var.file_proxy }

  # The server refuses a bucket together with a directory.
  backups = "backups/"
  backup_options = can(var.options["backup.directory"]) ? {} : {
    "backup.bucket.name"   = aws_s3_bucket.program.bucket
    "backup.bucket.region" = data.aws_region.here.region
    "backup.bucket.prefix" = local.backups
  }

  # With an account source, the server refuses a first account that is not local.
  first_user     = split("@", try(var.options["first_account.address"], var.administrator))[0]
  local_accounts = try(var.options["hosts.source.local_accounts"], [])
  source_options = !can(var.options["hosts.source.kind"]) ? {} : {
    "hosts.source.local_accounts" = try(distinct(concat(local.local_accounts, [local.first_user])), local.local_accounts)
  }

  files = {
    for name, file in merge(module.operations.files, module.binary.local_files) :
    name => merge(file, {
      sha256  = filesha256(file.source)
      key     = "machine/${name}-${filesha256(file.source)}"
      address = "https://${aws_s3_bucket.program.bucket_regional_domain_name}/machine/${name}-${filesha256(file.source)}"
    })
  }
  user_data = templatefile("${path.module}/../../user-data.yaml.tftpl", {
    options = merge(module.operations.options, local.calls_options, local.file_proxy_options, local.backup_options, {
      "data_directory"         = "/var/lib/eider"
      "acme.agree_terms"       = var.agree_terms
      "public_name"            = local.chat
      "alerts.recipients"      = ["${var.administrator}@${var.domain}"]
      "first_account.address"  = "${var.administrator}@${var.domain}"
      "first_account.password" = "aws-secret:${aws_secretsmanager_secret.password.arn}"
      "hosts.name"             = var.domain
      "hosts.admins"           = ["${var.administrator}@${var.domain}"]
      "hosts.additional_names" = concat([local.chat], local.subdomains)
      "hosts.upload_address"   = "https://${local.chat}"
    }, var.options, local.source_options)
    services       = local.services
    proxy_networks = []
    files          = merge(local.files, module.binary.remote_files)
    binary_is_url  = length(module.binary.remote_files) > 0
    ssh_key        = var.ssh_key
    # As Debian names it by the id of the volume.
    disk = "/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_${replace(aws_ebs_volume.data.id, "-", "")}"
  })
}

# A network of its own, whose endpoint is the only place that gets the program from the bucket.
data "aws_region" "here" {}

resource "aws_vpc" "main" {
  cidr_block = "10.53.0.0/24"
  tags       = local.tags
}

resource "aws_default_security_group" "unused" {
  vpc_id = aws_vpc.main.id
  tags   = var.tags
}

resource "aws_subnet" "main" {
  vpc_id            = aws_vpc.main.id
  cidr_block        = aws_vpc.main.cidr_block
  availability_zone = coalesce(var.availability_zone, "${data.aws_region.here.region}a")
  tags              = local.tags
}

resource "aws_internet_gateway" "main" {
  vpc_id = aws_vpc.main.id
  tags   = local.tags
}

resource "aws_default_route_table" "main" {
  default_route_table_id = aws_vpc.main.default_route_table_id
  route {
    cidr_block = "0.0.0.0/0"
    gateway_id = aws_internet_gateway.main.id
  }
  tags = local.tags
}

resource "aws_vpc_endpoint" "bucket" {
  vpc_id          = aws_vpc.main.id
  service_name    = "com.amazonaws.${data.aws_region.here.region}.s3"
  route_table_ids = [aws_default_route_table.main.id]
  tags            = local.tags
}

resource "aws_security_group" "machine" {
  name        = local.name
  description = "takes clients"
  vpc_id      = aws_vpc.main.id
  tags        = local.tags
}

resource "aws_vpc_security_group_ingress_rule" "clients" {
  for_each          = local.services
  security_group_id = aws_security_group.machine.id
  description       = each.key
  ip_protocol       = "tcp"
  from_port         = each.value.port
  to_port           = each.value.port
  cidr_ipv4         = "0.0.0.0/0"
  tags              = var.tags
}

resource "aws_vpc_security_group_ingress_rule" "calls" {
  for_each          = { for name, ports in local.calls_ports : name => ports if var.calls && ports.first != 0 }
  security_group_id = aws_security_group.machine.id
  description       = "calls"
  ip_protocol       = each.value.protocol
  from_port         = each.value.first
  to_port           = each.value.last
  cidr_ipv4         = "0.0.0.0/0"
  tags              = var.tags
}

resource "aws_vpc_security_group_ingress_rule" "file_proxy" {
  count             = var.file_proxy ? 1 : 0
  security_group_id = aws_security_group.machine.id
  description       = "file transfer proxy"
  ip_protocol       = "tcp"
  from_port         = local.file_proxy_port
  to_port           = local.file_proxy_port
  cidr_ipv4         = "0.0.0.0/0"
  tags              = var.tags
}

resource "aws_vpc_security_group_ingress_rule" "admin" {
  for_each          = toset(var.admin_networks)
  security_group_id = aws_security_group.machine.id
  description       = "console and API"
  ip_protocol       = "tcp"
  from_port         = local.admin_port
  to_port           = local.admin_port
  cidr_ipv4         = each.key
  tags              = var.tags
}

resource "aws_vpc_security_group_egress_rule" "all" {
  security_group_id = aws_security_group.machine.id
  description       = "everywhere"
  ip_protocol       = "-1"
  cidr_ipv4         = "0.0.0.0/0"
  tags              = var.tags
}

# It also has the backups. It cannot be deleted while it has any.
resource "aws_s3_bucket" "program" {
  bucket_prefix = "eider-"
  tags          = local.tags
}

resource "aws_s3_bucket_public_access_block" "program" {
  bucket                  = aws_s3_bucket.program.id
  block_public_acls       = true
  block_public_policy     = true
  ignore_public_acls      = true
  restrict_public_buckets = true
}

resource "aws_s3_bucket_policy" "program" {
  bucket = aws_s3_bucket.program.id
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [
      {
        Effect    = "Allow"
        Principal = "*"
        Action    = "s3:GetObject"
        Resource  = "${aws_s3_bucket.program.arn}/machine/*"
        Condition = { StringEquals = { "aws:SourceVpce" = aws_vpc_endpoint.bucket.id } }
      },
      {
        Effect    = "Deny"
        Principal = "*"
        Action    = "s3:*"
        Resource  = [aws_s3_bucket.program.arn, "${aws_s3_bucket.program.arn}/*"]
        Condition = { Bool = { "aws:SecureTransport" = "false" } }
      },
    ]
  })
}

# Nothing expires here, because the server rotates its backups.
resource "aws_s3_bucket_lifecycle_configuration" "program" {
  bucket = aws_s3_bucket.program.id
  rule {
    id     = "unfinished backups"
    status = "Enabled"
    filter {}
    abort_incomplete_multipart_upload {
      days_after_initiation = 1
    }
  }
}

resource "aws_s3_object" "machine" {
  for_each = module.operations.files
  bucket   = aws_s3_bucket.program.id
  key      = local.files[each.key].key
  source   = each.value.source

  # S3 refuses an object with more than ten tags.
  override_provider {
    default_tags {
      tags = {}
    }
  }
}

# Empty if the binary has a URL. `count` would change its address, which blocks `apply -target` for a deployment of 0.3.0.
resource "aws_s3_object" "program" {
  bucket = aws_s3_bucket.program.id
  key    = try(local.files.program.key, "unused")
  source = try(module.binary.local_files.program.source, null)

  # S3 refuses an object with more than ten tags.
  override_provider {
    default_tags {
      tags = {}
    }
  }
}

# The first password is in neither plan nor state: it comes into being while it is stored.
ephemeral "aws_secretsmanager_random_password" "first" {
  password_length     = 32
  exclude_punctuation = true
}

resource "aws_secretsmanager_secret" "password" {
  name_prefix = "${local.name}-password-"
  description = "the first password of ${var.administrator}@${var.domain}"
  tags        = var.tags
}

resource "aws_secretsmanager_secret_version" "password" {
  secret_id                = aws_secretsmanager_secret.password.id
  secret_string_wo         = ephemeral.aws_secretsmanager_random_password.first.random_password
  secret_string_wo_version = 1
}

resource "aws_iam_role" "machine" {
  name_prefix          = "eider-"
  permissions_boundary = var.permissions_boundary
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "ec2.amazonaws.com" } }]
  })
  tags = var.tags
}

resource "aws_iam_role_policy" "machine" {
  name = "machine"
  role = aws_iam_role.machine.id
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = concat(module.operations.statements, [
      {
        Effect   = "Allow"
        Action   = "secretsmanager:GetSecretValue"
        Resource = concat([aws_secretsmanager_secret.password.arn], var.secret_arns)
      },
      {
        Effect   = "Allow"
        Action   = ["s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload"]
        Resource = "${aws_s3_bucket.program.arn}/${local.backups}*"
      },
      {
        # Not for the prefix alone: S3 would then answer "forbidden" for a missing file.
        Effect   = "Allow"
        Action   = "s3:ListBucket"
        Resource = aws_s3_bucket.program.arn
      },
      {
        Effect   = "Allow"
        Action   = "route53:ChangeResourceRecordSets"
        Resource = module.operations.zone_arns
        Condition = {
          "ForAllValues:StringLike"   = { "route53:ChangeResourceRecordSetsNormalizedRecordNames" = "_acme-challenge.*" }
          "ForAllValues:StringEquals" = { "route53:ChangeResourceRecordSetsRecordTypes" = "TXT" }
        }
      },
      {
        Effect   = "Allow"
        Action   = "route53:GetChange"
        Resource = "arn:aws:route53:::change/*"
      },
    ])
  })
}

resource "aws_iam_instance_profile" "machine" {
  name_prefix = "eider-"
  role        = aws_iam_role.machine.name
  tags        = var.tags
}

data "aws_ami" "debian" {
  owners      = ["136693071363"] # Debian
  most_recent = true
  filter {
    name   = "name"
    values = ["debian-13-arm64-*"]
  }
}

resource "aws_instance" "main" {
  ami                         = data.aws_ami.debian.id
  instance_type               = "t4g.micro"
  subnet_id                   = aws_subnet.main.id
  vpc_security_group_ids      = [aws_security_group.machine.id]
  iam_instance_profile        = aws_iam_instance_profile.machine.name
  associate_public_ip_address = true # until it has the lasting one
  user_data                   = local.user_data
  user_data_replace_on_change = true
  tags                        = local.tags

  root_block_device {
    tags      = var.tags
    encrypted = true
  }
  metadata_options {
    http_tokens                 = "required"
    http_put_response_hop_limit = 1
  }
  lifecycle {
    # A newer image is no reason for another machine.
    ignore_changes = [ami]
    precondition {
      condition     = module.binary.architecture == "arm64"
      error_message = "${var.binary} is built for ${module.binary.architecture}, but the instance is arm64."
    }
  }
  depends_on = [
    aws_iam_role_policy.machine, aws_s3_bucket_policy.program, aws_s3_object.machine, aws_secretsmanager_secret_version.password,
    aws_vpc_endpoint.bucket, aws_vpc_security_group_egress_rule.all, aws_s3_object.program, module.options,
  ]
}

resource "aws_ebs_volume" "data" {
  availability_zone = aws_subnet.main.availability_zone
  type              = "gp3"
  size              = var.disk_gib
  snapshot_id       = var.restore_snapshot
  encrypted         = true
  tags              = local.tags
  lifecycle {
    prevent_destroy = true
    # Otherwise setting or removing restore_snapshot would replace the volume.
    ignore_changes = [snapshot_id]
    postcondition {
      condition     = var.restore_snapshot == null || self.snapshot_id == var.restore_snapshot
      error_message = <<-EOT
        A restore creates a new volume, but this deployment already has one. Remove aws_ebs_volume.data from the state first: see
        "Restore a snapshot" in docs/deploy/aws-one-machine.md.
      EOT
    }
  }
}

resource "aws_volume_attachment" "data" {
  device_name                    = "/dev/sdf"
  volume_id                      = aws_ebs_volume.data.id
  instance_id                    = aws_instance.main.id
  stop_instance_before_detaching = true
}

resource "aws_eip" "main" {
  instance = aws_instance.main.id
  domain   = "vpc"
  tags     = local.tags
}

resource "aws_route53_record" "address" {
  zone_id = var.zone_id
  name    = local.chat
  type    = "A"
  ttl     = 300
  records = [aws_eip.main.public_ip]
}

resource "aws_route53_record" "subdomain" {
  for_each = toset(local.subdomains)
  zone_id  = var.zone_id
  name     = each.key
  type     = "A"
  ttl      = 300
  records  = [aws_eip.main.public_ip]
}

resource "aws_route53_record" "service" {
  for_each = local.records
  zone_id  = var.zone_id
  name     = "${each.key}.${var.domain}"
  type     = "SRV"
  ttl      = 300
  records  = each.value
}

output "commands" {
  description = "Commands for the log and, with ssh_key or session_manager, for a shell and the console."
  value       = module.operations.commands
}

output "console_url" {
  description = "The address of the console for admin_networks. The API is at /api/v1 on the same port."
  value       = length(var.admin_networks) > 0 ? "https://${local.chat}:${local.admin_port}/console" : null
}

output "data_volume" {
  description = "The ID of the volume with the database and the uploads."
  value       = aws_ebs_volume.data.id
}

output "backups" {
  description = "Where the server stores its daily backups of the database and the uploads."
  value       = "s3://${aws_s3_bucket.program.bucket}/${local.backups}"
}

output "first_password" {
  description = "The command that shows the password of the first account."
  value       = "aws secretsmanager get-secret-value --secret-id ${aws_secretsmanager_secret.password.arn} --query SecretString --output text --region ${data.aws_region.here.region}"
}
