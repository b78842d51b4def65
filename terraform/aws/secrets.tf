# Secrets come into being while they are stored: neither the plan nor the state ever has them. Their values never change.
locals {
  secret_version = 1
  secrets = merge(
    { for key in local.join_keys : key => "what members of ${local.name} know each other by" },
    { password = "the first password of ${var.administrator}@${var.domain}" },
    var.reader ? { database = "the password of the database of ${local.name}" } : {},
    { for name in keys(var.archive_databases) : "archive-${name}" => "the password of archive database ${name} of ${local.name}" },
  )
}

ephemeral "aws_secretsmanager_random_password" "all" {
  for_each            = local.secrets
  password_length     = 32
  exclude_uppercase   = true
  exclude_punctuation = true
  # What is left are hexadecimal digits, as `eider cluster secret` makes them; they can also be typed.
  exclude_characters = "ghijklmnopqrstuvwxyz"
}

resource "aws_secretsmanager_secret" "all" {
  for_each    = local.secrets
  name_prefix = "${local.name}-${each.key}-"
  description = each.value
  kms_key_id  = local.kms_key_arn
  tags        = var.tags
}

resource "aws_secretsmanager_secret_version" "all" {
  for_each  = local.secrets
  secret_id = aws_secretsmanager_secret.all[each.key].id
  secret_string_wo = each.key == "database" ? jsonencode({
    username = "eider"
    password = ephemeral.aws_secretsmanager_random_password.all[each.key].random_password
  }) : ephemeral.aws_secretsmanager_random_password.all[each.key].random_password
  secret_string_wo_version = local.secret_version
}

# The database is told what the secret says, not what was random a moment ago: that differs with each run, also with the one
# that follows a run which failed in between.
ephemeral "aws_secretsmanager_secret_version" "database" {
  count     = var.reader ? 1 : 0
  secret_id = aws_secretsmanager_secret_version.all["database"].secret_id
}
