# Reads the ELF headers of the server binary, and refuses a binary that cannot run on Debian 13.
# The language reads binary files only as base64, so the bytes are decoded here. A URL is not read during the plan,
# so its name gives the architecture.

variable "path" {
  description = "The path or URL of the binary."
  type        = string
  validation {
    # The URL becomes part of a shell command in the user data, which is not secret.
    condition     = !strcontains(var.path, "://") || can(regex("^https?://[\\w.~:/%+=-]+(amd64|arm64)$", var.path))
    error_message = "The URL of the binary must use HTTP or HTTPS, end in amd64 or arm64, and have no password or query."
  }
}

variable "sha256" {
  description = "The checksum of the binary."
  type        = string
  default     = null
  validation {
    condition     = !strcontains(var.path, "://") || can(regex("^[0-9a-f]{64}$", var.sha256))
    error_message = "A binary from a URL needs binary_sha256: 64 hexadecimal digits in lower case."
  }
  validation {
    condition     = var.sha256 == null || try(filesha256(var.path) == var.sha256, true)
    error_message = "The checksum of ${var.path} differs from binary_sha256."
  }
}

locals {
  is_url    = strcontains(var.path, "://")
  installed = { path = "/usr/bin/eider", mode = "755" }

  content = local.is_url ? "" : filebase64(var.path)
  digits  = { for value, digit in split("", "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/") : digit => value }

  # The file header and the first 17 program headers, padded with zeros. Each byte spans two base64 digits.
  header_digits = [for digit in split("", format("%-1364s", substr(local.content, 0, 1364))) : lookup(local.digits, digit, 0)]
  header = flatten([
    for four in chunklist(local.header_digits, 4) :
    [for i in range(3) : (four[i] * pow(4, i + 1) + floor(four[i + 1] / pow(4, 2 - i))) % 256]
  ])

  # The magic number, 64 bits, little-endian, and the System V or GNU ABI.
  is_linux = startswith(local.content, "f0VMRgIB") && contains([0, 3], local.header[7])
  machines = {
    62  = { architecture = "x86-64", loader = "/lib64/ld-linux-x86-64.so.2" }
    183 = { architecture = "arm64", loader = "/lib/ld-linux-aarch64.so.1" }
  }
  machine = local.is_linux ? lookup(local.machines, local.header[18] + 256 * local.header[19], null) : null

  # The program header of type PT_INTERP has the file offset of the dynamic loader's path. A static binary has none.
  loader_offset = try([
    for at in [for index in range(local.header[56]) : local.header[32] + 56 * index] :
    sum([for i in range(4) : local.header[at + 8 + i] * pow(256, i)])
    if try(join(",", slice(local.header, at, at + 4)), "") == "3,0,0,0"
  ][0], null)
  is_static = local.loader_offset == null
  loader_digits = local.is_static ? [] : [
    for digit in split("", format("%-256s", substr(local.content, floor(local.loader_offset / 3) * 4, 256))) :
    lookup(local.digits, digit, 0)
  ]
  loader_bytes = flatten([
    for four in chunklist(local.loader_digits, 4) :
    [for i in range(3) : (four[i] * pow(4, i + 1) + floor(four[i + 1] / pow(4, 2 - i))) % 256]
  ])
  loader = local.is_static ? "" : split("\u0000", join("", [
    for i, byte in local.loader_bytes : jsondecode(format("\"\\u%04x\"", byte)) if i >= local.loader_offset % 3
  ]))[0]

  # Debian 13 has glibc 2.41. A symbol version has three base64 forms, depending on its offset. The first and last digits also
  # depend on the neighbouring bytes, and are left out.
  newer_glibc = local.is_static ? [] : [
    for minor in range(42, 50) : "2.${minor}" if anytrue([
      for shift in range(3) :
      strcontains(local.content, substr(base64encode("${substr("..", 0, shift)}GLIBC_2.${minor}\u0000"), [0, 2, 3][shift], 14))
    ])
  ]
}

output "architecture" {
  description = "x86-64 or arm64."
  value       = local.is_url ? (endswith(var.path, "arm64") ? "arm64" : "x86-64") : try(local.machine.architecture, null)

  precondition {
    condition     = local.is_url || local.machine != null
    error_message = "${var.path} is not a Linux binary for x86-64 or arm64."
  }
  precondition {
    condition     = local.is_static || local.loader == try(local.machine.loader, local.loader)
    error_message = "${var.path} needs the dynamic loader ${local.loader}, which Debian 13 does not have. Use a static binary."
  }
  precondition {
    condition     = length(local.newer_glibc) == 0
    error_message = "${var.path} needs glibc ${join(" and ", local.newer_glibc)}, but Debian 13 has 2.41. Use a static binary."
  }
}

output "local_files" {
  description = "The binary, if it has to be uploaded to the bucket."
  value       = local.is_url ? {} : { program = merge(local.installed, { source = var.path }) }
}

output "remote_files" {
  description = "The binary, if instances download it from its URL."
  value       = local.is_url ? { program = merge(local.installed, { address = var.path, sha256 = var.sha256 }) } : {}
}
