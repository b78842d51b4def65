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

variable "domain" {
  description = "The domain to serve: the part after the @ in addresses, for example example.org."
  type        = string
}

variable "zone_id" {
  description = "The ID of the domain's Route 53 hosted zone."
  type        = string
}

variable "availability_zone" {
  description = "The zone of the instance and its volume. If unset, it is the region's zone a. Decide before the first apply."
  type        = string
  default     = null
}

variable "restore_snapshot" {
  description = "The ID of an EBS snapshot to create the data volume from. See docs/deploy/aws.md for the procedure."
  type        = string
  default     = null
}

variable "binary" {
  description = "The path of the Eider binary for Linux on arm64."
  type        = string
  validation {
    condition     = fileexists(var.binary)
    error_message = "There is no such file."
  }
}

module "binary" {
  source = "../../modules/binary"
  path   = var.binary
}

variable "agree_terms" {
  description = "Whether you agree to the terms of Let's Encrypt, which issues the certificates: https://letsencrypt.org/repository"
  type        = bool
  validation {
    condition     = var.agree_terms
    error_message = "Clients cannot connect without a certificate. Set agree_terms to true once you have read the terms."
  }
}

variable "calls" {
  description = "Whether the instance relays audio and video calls. This opens its STUN and TURN ports to the internet."
  type        = bool
  default     = false
}

variable "file_proxy" {
  description = "Whether the instance runs the SOCKS5 proxy for file transfers. This opens its port to the internet."
  type        = bool
  default     = false
}

locals {
  name = "eider-${var.domain}"
  tags = { Name = local.name }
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
  calls_ports = {
    tcp   = { protocol = "tcp", first = 3478, last = 3478 }
    tls   = { protocol = "tcp", first = 5349, last = 5349 }
    udp   = { protocol = "udp", first = 3478, last = 3478 }
    relay = { protocol = "udp", first = 49152, last = 65535 }
  }

  file_proxy_options = { for name, value in { "file_proxy.enabled" = true, "file_proxy.name" = local.chat } : name => value if var.file_proxy }

  program = "machine/program-${filesha256(var.binary)}"
  user_data = templatefile("${path.module}/../../user-data.yaml.tftpl", {
    options = merge(local.calls_options, local.file_proxy_options, {
      "data_directory"         = "/var/lib/eider"
      "acme.agree_terms"       = var.agree_terms
      "acme.dns"               = "route53"
      "acme.dns_zone"          = var.zone_id
      "first_account.address"  = "admin@${var.domain}"
      "first_account.password" = "aws-secret:${aws_secretsmanager_secret.password.arn}"
      "hosts.name"             = var.domain
      "hosts.admins"           = ["admin@${var.domain}"]
      "hosts.further_names"    = concat([local.chat], local.subdomains)
      "hosts.upload_address"   = "https://${local.chat}"
    })
    services       = local.services
    proxy_networks = []
    files = {
      program = {
        address = "https://${aws_s3_bucket.program.bucket_regional_domain_name}/${local.program}"
        sha256  = filesha256(var.binary)
        path    = "/usr/bin/eider"
        mode    = "755"
      }
    }
    ssh_key = null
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
}

resource "aws_vpc_security_group_ingress_rule" "calls" {
  for_each          = { for name, ports in local.calls_ports : name => ports if var.calls }
  security_group_id = aws_security_group.machine.id
  description       = "calls"
  ip_protocol       = each.value.protocol
  from_port         = each.value.first
  to_port           = each.value.last
  cidr_ipv4         = "0.0.0.0/0"
}

resource "aws_vpc_security_group_ingress_rule" "file_proxy" {
  count             = var.file_proxy ? 1 : 0
  security_group_id = aws_security_group.machine.id
  description       = "file transfer proxy"
  ip_protocol       = "tcp"
  from_port         = 7777
  to_port           = 7777
  cidr_ipv4         = "0.0.0.0/0"
}

resource "aws_vpc_security_group_egress_rule" "all" {
  security_group_id = aws_security_group.machine.id
  description       = "everywhere"
  ip_protocol       = "-1"
  cidr_ipv4         = "0.0.0.0/0"
}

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
    Statement = [{
      Effect    = "Allow"
      Principal = "*"
      Action    = "s3:GetObject"
      Resource  = "${aws_s3_bucket.program.arn}/machine/*"
      Condition = { StringEquals = { "aws:SourceVpce" = aws_vpc_endpoint.bucket.id } }
    }]
  })
}

resource "aws_s3_object" "program" {
  bucket = aws_s3_bucket.program.id
  key    = local.program
  source = var.binary
}

# The first password is in neither plan nor state: it comes into being while it is stored.
ephemeral "aws_secretsmanager_random_password" "first" {
  password_length     = 32
  exclude_punctuation = true
}

resource "aws_secretsmanager_secret" "password" {
  name_prefix = "${local.name}-password-"
  description = "the first password of admin@${var.domain}"
}

resource "aws_secretsmanager_secret_version" "password" {
  secret_id                = aws_secretsmanager_secret.password.id
  secret_string_wo         = ephemeral.aws_secretsmanager_random_password.first.random_password
  secret_string_wo_version = 1
}

resource "aws_iam_role" "machine" {
  name_prefix = "eider-"
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "ec2.amazonaws.com" } }]
  })
}

resource "aws_iam_role_policy" "machine" {
  name = "machine"
  role = aws_iam_role.machine.id
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [
      {
        Effect   = "Allow"
        Action   = "secretsmanager:GetSecretValue"
        Resource = aws_secretsmanager_secret.password.arn
      },
      {
        Effect   = "Allow"
        Action   = "route53:ChangeResourceRecordSets"
        Resource = "arn:aws:route53:::hostedzone/${var.zone_id}"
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
    ]
  })
}

resource "aws_iam_instance_profile" "machine" {
  name_prefix = "eider-"
  role        = aws_iam_role.machine.name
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
    aws_iam_role_policy.machine, aws_s3_bucket_policy.program, aws_s3_object.program, aws_secretsmanager_secret_version.password,
    aws_vpc_endpoint.bucket, aws_vpc_security_group_egress_rule.all,
  ]
}

resource "aws_ebs_volume" "data" {
  availability_zone = aws_subnet.main.availability_zone
  type              = "gp3"
  size              = 20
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
        "One machine" in docs/deploy/aws.md.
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

output "data_volume" {
  description = "The ID of the volume with the database and the uploads. A snapshot of it is a backup."
  value       = aws_ebs_volume.data.id
}

output "first_password" {
  description = "The command that shows the password of the first account, admin."
  value       = "aws secretsmanager get-secret-value --secret-id ${aws_secretsmanager_secret.password.arn} --query SecretString --output text"
}
