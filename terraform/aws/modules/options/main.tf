# Checks var.options against the server's JSON Schema. A copy of this directory outside Eider's repository has no schema, and
# leaves the check to the server.
variable "options" {
  description = "The operator's server options."
  type        = any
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
    # The schema does not describe a room's settings, so the check for secrets below misses this one.
    condition     = !anytrue(try([for room in var.options["rooms"] : can(room.settings.roomsecret)], []))
    error_message = "roomsecret would be stored in the user data. Set the room's password to \"aws-secret:ARN\" instead."
  }
  validation {
    condition     = alltrue([for value in values(var.options) : !can(keys(value))])
    error_message = "Name each key of a table by itself, as { \"web.headers.X-Robots-Tag\" = \"none\" }."
  }
}

locals {
  schema_file = "${path.module}/../../../../server/options.schema.json"
  has_schema  = fileexists(local.schema_file)
  schema      = jsondecode(local.has_schema ? file(local.schema_file) : "{}")

  # The schema of each option by its dotted name. "[]" marks the tables of a list, as in "federation.rules[].allow".
  # The language has no recursion, so there is one step for each level of tables.
  schema_level_1 = try(local.schema.properties, {})
  schema_level_2 = merge([for parent, node in local.schema_level_1 : merge(
    { for name, child in try(node.properties, {}) : "${parent}.${name}" => child },
    { for name, child in try(node.items.properties, {}) : "${parent}[].${name}" => child },
  )]...)
  schema_level_3 = merge([for parent, node in local.schema_level_2 : merge(
    { for name, child in try(node.properties, {}) : "${parent}.${name}" => child },
    { for name, child in try(node.items.properties, {}) : "${parent}[].${name}" => child },
  )]...)
  schema_level_4 = merge([
    for parent, node in local.schema_level_3 : { for name, child in try(node.properties, {}) : "${parent}.${name}" => child }
  ]...)
  known_options = merge(local.schema_level_1, local.schema_level_2, local.schema_level_3, local.schema_level_4)
  # Tables whose keys the user chooses, such as web.headers.
  open_tables = [for name, node in local.known_options : name if can(keys(node.additionalProperties))]

  # Each option that is set, including the keys of the tables in a list.
  given_options = flatten([
    for name, value in var.options : concat(
      [{ name = replace(name, "/^hosts\\./", "hosts[]."), json = jsonencode(value) }],
      try([for table in value : [for key in keys(table) : { name = "${name}[].${key}", json = jsonencode(table[key]) }]], []),
    )
  ])
  unknown_options = distinct([
    for option in local.given_options : option.name
    if local.has_schema && !can(local.known_options[option.name]) &&
    !anytrue([for table in local.open_tables : startswith(option.name, "${table}.")])
  ])
  invalid_choices = [
    for option in local.given_options :
    "${option.name} must be one of ${jsonencode(local.known_options[option.name].enum)}, not ${option.json}."
    if !try(contains(local.known_options[option.name].enum, jsondecode(option.json)), true)
  ]
  # The server also reads numbers and booleans from strings, so those are left to it, except for numbers without a digit.
  invalid_types = [
    for option in local.given_options : "${option.name} cannot be ${option.json}."
    if !try(length(regexall({
      integer = "^(-?[0-9]+$|\".*[0-9])"
      boolean = "^(true|false|\")"
    }[flatten([local.known_options[option.name].type])[0]], option.json)) > 0, true) ||
    try(jsondecode(option.json) < local.known_options[option.name].minimum, false) ||
    try(jsondecode(option.json) > local.known_options[option.name].maximum, false)
  ]
  exposed_secrets = distinct([
    for option in local.given_options : option.name
    if !startswith(option.json, "\"aws-secret:") && (
      try(local.known_options[option.name].format, "") == "dsn"
      ? can(regex("://[^/@]*:[^/@]*@|password=", option.json))
      : try(local.known_options[option.name].writeOnly, false)
    )
  ])
}

resource "terraform_data" "options" {
  lifecycle {
    precondition {
      condition     = length(local.unknown_options) == 0
      error_message = "The server has no option ${join(", ", local.unknown_options)}. `eider config reference` lists the options."
    }
    precondition {
      condition     = length(concat(local.invalid_choices, local.invalid_types)) == 0
      error_message = join(" ", local.invalid_choices, local.invalid_types)
    }
    precondition {
      condition     = length(local.exposed_secrets) == 0
      error_message = <<-EOT
        The secret in ${join(", ", local.exposed_secrets)} would be stored in the state and in the user data, which every
        process on an instance can read. Set the option to "aws-secret:ARN", and add the ARN to secret_arns.
      EOT
    }
  }
}
