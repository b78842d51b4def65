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
    # A machine is told them by its user data, which AWS limits to 16 KiB; the rest of that has its place too.
    condition     = length(jsonencode(var.options)) <= 10000
    error_message = "Options may have 10,000 characters in all."
  }
  validation {
    condition     = alltrue([for value in values(var.options) : value != null && !can(keys(value))])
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
  description = "Whether machines have private addresses only, and reach the internet through NAT gateways, which cost extra."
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
