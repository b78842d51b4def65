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
  description = "The ID of an EBS snapshot to create the data volume from. See docs/deploy/aws-one-machine.md for the procedure."
  type        = string
  default     = null
}

variable "binary" {
  description = "The path or URL of the Eider binary for Linux on arm64."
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

variable "secret_arns" {
  description = "Additional Secrets Manager secrets that the instances may read, for options set to \"aws-secret:ARN\"."
  type        = list(string)
  default     = []
  validation {
    condition     = alltrue([for arn in var.secret_arns : can(regex("^arn:[^:]+:secretsmanager:[^:]+:[0-9]+:secret:[^#]+$", arn))])
    error_message = "Each entry must be the ARN of a secret, without \"aws-secret:\" and without \"#key\"."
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
  validation {
    condition     = !strcontains(join(",", var.admin_networks), ":")
    error_message = "The instance has no IPv6 address."
  }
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
  description = "The size of the data volume in GiB. It can grow, but not shrink. See docs/deploy/aws-one-machine.md."
  type        = number
  default     = 20
}

variable "ssh_key" {
  description = "A public SSH key. SSH uses Session Manager if that is on, or else an EC2 Instance Connect Endpoint."
  type        = string
  default     = null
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
