variable "domain" {
  description = "The domain to serve: the part after the @ in addresses, for example example.org."
  type        = string
  validation {
    condition     = can(regex("^([a-z0-9]([a-z0-9-]*[a-z0-9])?\\.)+[a-z0-9-]+$", var.domain))
    error_message = "The domain must be in lower case and have no trailing dot, for example example.org."
  }
}

variable "zone_id" {
  description = "The ID of the domain's Route 53 hosted zone, for example Z0123456789ABCDEFGHIJ."
  type        = string
}

variable "binary" {
  description = "The path or URL of the Eider binary for Linux on x86-64 or arm64. The instances get the same architecture."
  type        = string
  validation {
    condition     = strcontains(var.binary, "://") || try(fileexists(var.binary), false)
    error_message = "There is no such file."
  }
}

variable "binary_sha256" {
  description = "The SHA-256 checksum of the binary, as in a release's SHA256SUMS. It is required if `binary` is a URL."
  type        = string
  default     = null
}

variable "agree_terms" {
  description = "Whether you agree to the terms of Let's Encrypt, which issues the certificates: https://letsencrypt.org/repository"
  type        = bool
  validation {
    condition     = var.agree_terms
    error_message = "Clients cannot connect without a certificate. Set agree_terms to true once you have read the terms."
  }
}

variable "whole_domain" {
  description = "Whether the domain's own address records point to this service too. Leave it false if the domain has a website."
  type        = bool
  default     = false
}

variable "administrator" {
  description = "The user name of the first account, which is an administrator."
  type        = string
  default     = "admin"
}

variable "options" {
  description = <<-EOT
    Additional server options, named as in `eider config reference`, for example { "archive.retention_days" = 365 }.
    Options of the domain start with "hosts.", for example "hosts.registration". They override the module's own settings.
  EOT
  type        = any
  default     = {}
}

variable "members_min" {
  description = "The minimum number of instances."
  type        = number
  default     = 3
  validation {
    condition     = var.members_min >= 3
    error_message = "A cluster needs at least three instances to tolerate the loss of one."
  }
}

variable "members_max" {
  description = "The maximum number of instances. The Auto Scaling group starts with members_min, and adds more under load."
  type        = number
  default     = 6
  validation {
    condition     = var.members_max >= var.members_min
    error_message = "members_max must be at least members_min, which is ${var.members_min}."
  }
}

variable "memory_target_percent" {
  description = "How full the members' memory may be before the group grows. With null, or without logs, only CPU counts."
  type        = number
  default     = 60
  validation {
    condition     = var.memory_target_percent == null ? true : var.memory_target_percent >= 10 && var.memory_target_percent <= 90
    error_message = "memory_target_percent must be between 10 and 90, or null."
  }
}

variable "auto_recover" {
  description = "Whether the cluster recovers by itself after most or all instances are lost. Needs version 0.3.0."
  type        = bool
  default     = false
}

variable "machine_type" {
  description = "The EC2 instance type. If unset, it is t4g.small (arm64) or t3.small (x86-64)."
  type        = string
  default     = null
}

variable "database_type" {
  description = "The RDS instance class. A change waits for the maintenance window, unless apply_immediately is set."
  type        = string
  default     = "db.t4g.small"
}

variable "multi_az" {
  description = "Whether each database has a standby in a second zone. A change takes effect in the maintenance window."
  type        = bool
  default     = true
}

variable "backup_retention_days" {
  description = "Days for which RDS keeps the automated backups of each database."
  type        = number
  default     = 14
  validation {
    condition     = contains(range(1, 36), var.backup_retention_days)
    error_message = "RDS keeps backups for 1 to 35 days."
  }
}

variable "maintenance_window" {
  description = "The weekly time in UTC for changes to the databases, for example sun:03:00-sun:04:00. If unset, RDS chooses."
  type        = string
  default     = null
}

variable "backup_window" {
  description = "The daily time in UTC for backups, for example 01:00-02:00. It must not overlap the maintenance window."
  type        = string
  default     = null
}

variable "reader" {
  description = "Whether a read replica answers archive queries. Decide before the first apply; see docs/deploy/aws-databases.md."
  type        = bool
  default     = false
}

variable "nat" {
  description = "Whether instances have private addresses only. Unless `vpc` is set, this creates NAT gateways, which cost extra."
  type        = bool
  default     = false
}

variable "calls" {
  description = "Whether the instances relay audio and video calls. This opens their STUN and TURN ports to the internet."
  type        = bool
  default     = false
  validation {
    condition     = !(var.calls && var.nat)
    error_message = <<-EOT
      With nat, the instances have no public addresses, so they cannot relay calls. Remove calls, and name a separate TURN server
      in the options calls.external_server and calls.secret. See docs/deploy/aws-features.md.
    EOT
  }
  validation {
    condition     = !(var.calls && can(var.options["calls.external_server"]))
    error_message = "The option calls.external_server replaces the built-in relay. Remove either that option or calls."
  }
}

variable "file_proxy" {
  description = "Whether the instances run the SOCKS5 proxy for file transfers. This opens its port to the internet."
  type        = bool
  default     = false
  validation {
    condition     = !(var.file_proxy && var.nat)
    error_message = "With nat, the instances have no public addresses, so clients cannot reach their proxy. Remove file_proxy."
  }
}

variable "network" {
  description = "The CIDR block of the module's VPC, from /16 to /20. It must not overlap any network that you connect to it."
  type        = string
  default     = "10.52.0.0/16"
}

variable "availability_zones" {
  description = "The three zones of the module's VPC. If unset, the region's first three. Decide before the first apply."
  type        = set(string)
  default     = null
  validation {
    condition     = var.availability_zones == null ? true : length(var.availability_zones) == 3
    error_message = "Name three different availability zones."
  }
  validation {
    condition     = var.availability_zones == null || var.vpc == null
    error_message = "The subnets in vpc determine the zones. Remove availability_zones."
  }
}

variable "ssh_key" {
  description = "A public SSH key for logging in to the instances, through an EC2 Instance Connect Endpoint."
  type        = string
  default     = null
}

variable "vpc" {
  description = <<-EOT
    An existing VPC to use instead of creating one. Decide before the first apply. The load balancer's subnets must be public, and
    have IPv6 ranges if `ipv6` is true. The instances' subnets need three zones, a route to the internet, and the S3 endpoint.
    If the VPC has an EC2 Instance Connect Endpoint, `ssh_key` needs its security group in `instance_connect_endpoint`.
  EOT
  type = object({
    id                       = string
    load_balancer_subnet_ids = list(string)
    instance_subnet_ids      = list(string)
    database_subnet_ids      = list(string)
    s3_endpoint_id           = string
    ipv6                     = optional(bool, false)
    # An object, so that the plan knows whether there is an endpoint even if the same apply creates it.
    instance_connect_endpoint = optional(object({ security_group_id = string, add_egress_rule = optional(bool, true) }))
  })
  default = null
  validation {
    condition = alltrue([
      for endpoint in try(var.vpc.instance_connect_endpoint[*], []) : can(regex("^sg-", endpoint.security_group_id))
    ])
    error_message = "instance_connect_endpoint needs the ID of the endpoint's security group, which starts with sg-."
  }
}

variable "secret_arns" {
  description = "Additional Secrets Manager secrets that the instances may read, for options set to \"aws-secret:ARN\"."
  type        = list(string)
  default     = []
  validation {
    condition     = alltrue([for arn in var.secret_arns : can(regex("^arn:[^:]+:secretsmanager:[^:]+:[0-9]+:secret:[^#]+$", arn))])
    error_message = "Each entry must be the ARN of a secret, without \"aws-secret:\" and without \"#key\"."
  }
}

variable "join_secrets" {
  description = <<-EOT
    The generations of the join secret that members accept. To rotate it, raise `newest`, and later set `oldest` to the same
    number: see docs/operate/secrets.md. Never lower `newest`, because that deletes a secret which the cluster may use.
  EOT
  type        = object({ newest = number, oldest = optional(number, 1) })
  default     = { newest = 1 }
  nullable    = false
  validation {
    condition = try(
      contains(range(1, 1001), var.join_secrets.oldest) && contains([0, 1], var.join_secrets.newest - var.join_secrets.oldest),
      false,
    )
    error_message = "Members accept one or two generations: oldest must be from 1 to 1000, and newest the same or one higher."
  }
}

variable "alarm_actions" {
  description = "ARNs, for example of SNS topics, that CloudWatch notifies when an alarm is raised or cleared."
  type        = list(string)
  default     = []
}

variable "deletion_protection" {
  description = "Whether AWS refuses to delete the databases, the bucket, uploads and backups. Apply with false before a destroy."
  type        = bool
  default     = true
}

variable "database_ca_file" {
  description = "A PEM file with the RDS root CA of your region, if the bundled authority.pem lacks it. See docs/deploy/aws.md."
  type        = string
  default     = null
  validation {
    condition     = var.database_ca_file == null || try(fileexists(var.database_ca_file), false)
    error_message = "There is no such file."
  }
}

variable "restore_snapshot" {
  description = "The identifier or ARN of an RDS snapshot to create the database from. See docs/deploy/aws-databases.md."
  type        = string
  default     = null
}

variable "restore_point_in_time" {
  description = <<-EOT
    Creates the database from the automated backups of the RDS instance with the identifier `source`, as it was at `time` (UTC, for
    example 2026-12-24T18:00:00Z). Without `time`, the latest restorable time is used. See docs/deploy/aws-databases.md.
  EOT
  type        = object({ source = string, time = optional(string) })
  default     = null
  validation {
    condition     = var.restore_point_in_time == null || var.restore_snapshot == null
    error_message = "Set either restore_snapshot or restore_point_in_time, not both."
  }
  validation {
    condition     = try(var.restore_point_in_time.time, null) == null || can(regex("Z$", timeadd(var.restore_point_in_time.time, "0s")))
    error_message = "The time must be in UTC, for example 2026-12-24T18:00:00Z."
  }
}

variable "session_manager" {
  description = "Whether AWS users with the permission ssm:StartSession can reach the console, the API and a root shell."
  type        = bool
  default     = false
}

variable "admin_networks" {
  description = "CIDR blocks that may reach the console, the API and the metrics on port 5280."
  type        = list(string)
  default     = []
}

variable "log_retention_days" {
  description = "Days for which CloudWatch keeps the log, for example 7, 30, 90 or 365. With null, no log is sent."
  type        = number
  default     = 30
}

variable "additional_domains" {
  description = "Domains for `eider host add`, each with the ID of its Route 53 zone. They get DNS records and certificates."
  type        = map(string)
  default     = {}
}

variable "files" {
  description = "Local files by name, which are installed as /etc/eider/files/NAME. Not for secrets: the whole VPC can read them."
  type        = map(string)
  default     = {}
}

variable "local_binary" {
  description = "The same version of Eider for the machine that runs the apply, to check the configuration if `binary` cannot."
  type        = string
  default     = null
}

variable "disk_gib" {
  description = "The size of each instance's disk in GiB. A change replaces the instances."
  type        = number
  default     = 20
  validation {
    condition     = var.disk_gib >= 8
    error_message = "Debian's image needs at least 8 GiB."
  }
}

variable "database_gib" {
  description = "The database's initial storage in GiB. It can grow, but not shrink."
  type        = number
  default     = 20
  validation {
    condition     = var.database_gib >= 20
    error_message = "RDS needs at least 20 GiB."
  }
}

variable "database_max_gib" {
  description = "The size in GiB up to which RDS grows the database's storage automatically."
  type        = number
  default     = 1000
  validation {
    condition     = var.database_max_gib * 10 >= var.database_gib * 11 && var.database_max_gib <= 65536
    error_message = "The maximum must be at least 10% above database_gib, and at most 65536."
  }
}

variable "archive_databases" {
  description = <<-EOT
    Additional RDS instances for older messages, by name, for example { one = {} }. `type` defaults to database_type. `gib` and
    `max_gib` work like database_gib and database_max_gib. Drain a database before you remove or rename it: see
    docs/deploy/aws-databases.md.
  EOT
  type        = map(object({ type = optional(string), gib = optional(number, 20), max_gib = optional(number, 1000) }))
  default     = {}
  nullable    = false
  validation {
    condition     = alltrue([for name in keys(var.archive_databases) : can(regex("^[a-z0-9-]{1,63}$", name))])
    error_message = "Each name must have 1 to 63 lower-case letters, digits or hyphens."
  }
  validation {
    condition = alltrue([
      for one in values(var.archive_databases) : one.gib >= 20 && one.max_gib * 10 >= one.gib * 11 && one.max_gib <= 65536
    ])
    error_message = "RDS needs a gib of at least 20, and a max_gib that is at least 10% higher and at most 65536."
  }
}

variable "postgres_version" {
  description = "The version of PostgreSQL. With 18, RDS installs minor versions; with 18.3, only when its support ends."
  type        = string
  default     = "17"
  validation {
    condition     = can(regex("^(1[5-9]|[2-9][0-9])(\\.|$)", var.postgres_version))
    error_message = "Name a version such as 18 or 18.3. It must be 15 or newer."
  }
}

variable "apply_immediately" {
  description = "Whether RDS changes the databases at once instead of in the maintenance window. This can interrupt the service."
  type        = bool
  default     = false
}

variable "tags" {
  description = "Tags for all resources, in addition to the provider's default_tags. The module sets Name itself."
  type        = map(string)
  default     = null
}

variable "permissions_boundary" {
  description = "The ARN of an IAM policy to set as the permissions boundary of the instances' role."
  type        = string
  default     = null
}

variable "ami_id" {
  description = "Your own image, based on Debian 13 with cloud-init. If unset, Debian's own. A change replaces the instances."
  type        = string
  default     = null
}

# An object, so that the plan knows whether there is a key even if the same apply creates it.
variable "kms_key" {
  description = "A customer managed key for the databases, disks, uploads, secrets and log. Decide before the first apply."
  type        = object({ arn = string })
  default     = null
  validation {
    condition     = var.kms_key == null || can(regex("^arn:[^:]+:kms:[^:]+:[0-9]+:key/", var.kms_key.arn))
    error_message = "kms_key.arn must be the ARN of a key, not its ID or an alias."
  }
}
