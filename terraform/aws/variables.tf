variable "domain" {
  description = "What stands behind the @ of the accounts, as example.org."
  type        = string
  validation {
    condition     = can(regex("^([a-z0-9]([a-z0-9-]*[a-z0-9])?\\.)+[a-z0-9-]+$", var.domain))
    error_message = "A domain is wanted, in small letters and without a dot at its end, as example.org."
  }
}

variable "zone_id" {
  description = "The hosted zone of Route 53 that has the domain, as Z0123456789ABCDEFGHIJ."
  type        = string
}

variable "binary" {
  description = "The file of the server's program, made for Linux on x86-64 or arm64: machines are of that kind."
  type        = string
  validation {
    condition     = fileexists(var.binary)
    error_message = "There is no such file."
  }
}

variable "agree_terms" {
  description = "Whether you agree to the terms of Let's Encrypt, which certifies the server: https://letsencrypt.org/repository"
  type        = bool
  validation {
    condition     = var.agree_terms
    error_message = "Without a certificate no client connects: set it to true once you have read the terms."
  }
}

variable "whole_domain" {
  description = "Whether the domain's own address leads to this service too. Leave it false where the domain has a web site."
  type        = bool
  default     = false
}

variable "administrator" {
  description = "The first account, which may administer the service: what stands before its @."
  type        = string
  default     = "admin"
}

variable "options" {
  description = <<-EOT
    Further options of the server, by the names that `eider config reference` gives them: { "archive.retention_days" = 365 }.
    Those of the domain begin with "hosts.", as "hosts.registration". They come before what this module sets.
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
  description = "How many machines there may be. There are three at least; more come by themselves when these are busy."
  type        = number
  default     = 6
  validation {
    condition     = var.members_max >= 3
    error_message = "Three machines are the least that go on when one is lost."
  }
}

variable "machine_type" {
  description = "The type of the machines; unset, t4g.small (arm64) or t3.small (x86-64)."
  type        = string
  default     = null
}

variable "database_type" {
  description = "The type of the database's two machines. A change waits for the database's weekly hour of maintenance."
  type        = string
  default     = "db.t4g.small"
}

variable "reader" {
  description = "Whether a third database machine answers queries of archives. Decide at the beginning, see docs/aws.md."
  type        = bool
  default     = false
}

variable "nat" {
  description = "Whether instances have private addresses only. Unless `vpc` is set, this creates NAT gateways, which cost extra."
  type        = bool
  default     = false
}

variable "network" {
  description = "The addresses of the service's own network: a /16 to /20 that no network has to which you connect it."
  type        = string
  default     = "10.52.0.0/16"
}

variable "ssh_key" {
  description = "A public SSH key that may log in to the machines, through an endpoint that only your AWS users reach."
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
  description = "A PEM file with the RDS root CA of your region, if the bundled authority.pem lacks it. See docs/aws.md."
  type        = string
  default     = null
  validation {
    condition     = var.database_ca_file == null || try(fileexists(var.database_ca_file), false)
    error_message = "There is no such file."
  }
}

variable "restore_snapshot" {
  description = "The identifier or ARN of an RDS snapshot to create the database from. See docs/aws.md for the procedure."
  type        = string
  default     = null
}

variable "restore_point_in_time" {
  description = <<-EOT
    Creates the database from the automated backups of the RDS instance with the identifier `source`, as it was at `time` (UTC, for
    example 2026-12-24T18:00:00Z). Without `time`, the latest restorable time is used. See docs/aws.md for the procedure.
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
