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
  description = "The path of the Eider binary for Linux on x86-64 or arm64. The instances get the same architecture."
  type        = string
  validation {
    condition     = fileexists(var.binary)
    error_message = "There is no such file."
  }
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
  validation {
    # The options are part of the user data, which AWS limits to 16 KiB. Base64 has four digits for three bytes, and the template
    # escapes each opening brace.
    condition     = length(trimsuffix(trimsuffix(base64encode(replace(jsonencode(var.options), "{", "\\u007b")), "="), "=")) <= 13334
    error_message = "The options may take 10,000 bytes in all, written as JSON."
  }
  validation {
    condition     = alltrue([for name in keys(var.options) : can(regex("^[\\w-]+(\\.([\\w-]+|\"[\\w:. -]+\"|'[\\w:. -]+'))*$", name))])
    error_message = "Each name must be a dotted TOML key, for example archive.retention_days or logging.modules.\"eider::stream\"."
  }
  validation {
    condition     = length(setintersection(keys(var.options), ["hosts", "listeners.c2s", "listeners.s2s", "listeners.web"])) == 0
    error_message = "The module writes the lists hosts, listeners.c2s, listeners.s2s and listeners.web. They cannot be replaced."
  }
  validation {
    # TOML has no null, and cloud-init's YAML parser rejects these characters.
    condition = !can(regex("[\\x{7f}-\\x{9f}\\x{fffe}\\x{ffff}]", jsonencode(var.options))) && !strcontains(
      replace(jsonencode(var.options), "/\"(?:[^\"\\\\]|\\\\.)*\"/", ""), "null"
    )
    error_message = "An option contains null or a control character. To use an option's default, leave it out."
  }
  validation {
    condition     = alltrue([for value in values(var.options) : !can(keys(value))])
    error_message = "Name each key of a table by itself, as { \"web.headers.X-Robots-Tag\" = \"none\" }."
  }
}

variable "members_max" {
  description = "The maximum number of instances. The Auto Scaling group starts with three, and adds more under load."
  type        = number
  default     = 6
  validation {
    condition     = var.members_max >= 3
    error_message = "A cluster needs at least three instances to tolerate the loss of one."
  }
}

variable "machine_type" {
  description = "The EC2 instance type. If unset, it is t4g.small (arm64) or t3.small (x86-64)."
  type        = string
  default     = null
}

variable "database_type" {
  description = "The RDS instance class. A change takes effect in the database's weekly maintenance window."
  type        = string
  default     = "db.t4g.small"
}

variable "reader" {
  description = "Whether a read replica answers archive queries. Decide before the first apply; see docs/deploy/aws.md."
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
      in the options calls.external_server and calls.secret. See docs/deploy/aws.md.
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

variable "ssh_key" {
  description = "A public SSH key for logging in to the instances, through an EC2 Instance Connect Endpoint."
  type        = string
  default     = null
}

variable "vpc" {
  description = <<-EOT
    An existing VPC to use instead of creating one. Decide before the first apply. The load balancer's subnets must be public, and
    have IPv6 ranges if `ipv6` is true. The instances' subnets need three zones, a route to the internet, and the S3 endpoint.
  EOT
  type = object({
    id                       = string
    load_balancer_subnet_ids = list(string)
    instance_subnet_ids      = list(string)
    database_subnet_ids      = list(string)
    s3_endpoint_id           = string
    ipv6                     = optional(bool, false)
  })
  default = null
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

variable "alarm_actions" {
  description = "ARNs, for example of SNS topics, that CloudWatch notifies when an alarm is raised or cleared."
  type        = list(string)
  default     = []
}

variable "deletion_protection" {
  description = "Whether RDS refuses to delete the database. Apply with false before you destroy the deployment."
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
  description = "The identifier or ARN of an RDS snapshot to create the database from. See docs/deploy/aws.md for the procedure."
  type        = string
  default     = null
}

variable "restore_point_in_time" {
  description = <<-EOT
    Creates the database from the automated backups of the RDS instance with the identifier `source`, as it was at `time` (UTC, for
    example 2026-12-24T18:00:00Z). Without `time`, the latest restorable time is used. See docs/deploy/aws.md for the procedure.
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
