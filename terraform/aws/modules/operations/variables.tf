variable "name" {
  description = "The Name tag of the instances."
  type        = string
}

variable "tags" {
  description = "Additional tags."
  type        = map(string)
}

variable "domain" {
  description = "The first domain."
  type        = string
}

variable "zone_id" {
  description = "The ID of the first domain's hosted zone."
  type        = string
}

variable "architecture" {
  description = "amd64 or arm64."
  type        = string
}

variable "admin_port" {
  description = "The port of the console and the API."
  type        = number
}

variable "srv_records" {
  description = "The values of the SRV records of a domain, by their labels."
  type        = map(list(string))
}

variable "session_manager" {
  description = "Whether AWS users with the permission ssm:StartSession can reach the console, the API and a root shell."
  type        = bool
}

variable "ssh_endpoint" {
  description = "Whether an EC2 Instance Connect Endpoint leads to the instances."
  type        = bool
}

variable "admin_networks" {
  description = "CIDR blocks that may reach the console, the API and the metrics on port 5280."
  type        = list(string)
  validation {
    condition = alltrue([
      for block in var.admin_networks : try(cidrsubnet(block, 0, 0) == block, false) && !endswith(block, "/0")
    ])
    error_message = "Each entry must be a CIDR block such as 203.0.113.0/24, and not the whole internet."
  }
}

variable "log_retention_days" {
  description = "Days for which CloudWatch keeps the log, for example 7, 30, 90 or 365. With null, no log is sent."
  type        = number
}

variable "kms_key_arn" {
  description = "The key that encrypts the log."
  type        = string
  default     = null
}

variable "additional_domains" {
  description = "Domains for `eider host add`, each with the ID of its Route 53 zone. They get DNS records and certificates."
  type        = map(string)
  validation {
    condition = alltrue([
      for name in keys(var.additional_domains) : name != var.domain && can(regex("^([a-z0-9-]+\\.)+[a-z0-9-]+$", name))
    ])
    error_message = "Each additional domain must differ from domain, be in lower case and have no trailing dot."
  }
}

variable "files" {
  description = "Local files by name, which are installed as /etc/eider/files/NAME. Not for secrets: the whole VPC can read them."
  type        = map(string)
  validation {
    condition     = alltrue([for name in keys(var.files) : can(regex("^\\w[\\w.-]*$", name))])
    error_message = "A file name may contain only letters, digits, underscores, dots and hyphens."
  }
  validation {
    condition     = alltrue([for source in values(var.files) : try(fileexists(source), false)])
    error_message = "One of the files does not exist."
  }
}
