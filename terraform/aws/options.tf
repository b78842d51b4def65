# Checks var.options against the server's JSON Schema. A copy of this directory outside Eider's repository has no schema, and
# leaves the check to the server.
locals {
  schema_file = "${path.module}/../../server/options.schema.json"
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
      condition     = length(local.invalid_choices) == 0
      error_message = join(" ", local.invalid_choices)
    }
  }
}

# Only a warning, because earlier releases accepted such values.
check "secrets_in_options" {
  assert {
    condition     = length(local.exposed_secrets) == 0
    error_message = <<-EOT
      The secret in ${join(", ", local.exposed_secrets)} is stored in the state and in the user data, which every process on an
      instance can read. Set the option to "aws-secret:ARN", and add the ARN to secret_arns.
    EOT
  }
}
