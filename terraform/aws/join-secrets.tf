# Rotation of the join secret. Each generation is a secret of its own, and stays for the backups of its time. The server reads
# both secrets of a rotation from one value, the pair. Each step names another ARN, which replaces the instances.
locals {
  # The keys in local.secrets, newest first.
  join_keys     = [for generation in range(var.join_secrets.newest, 0, -1) : generation == 1 ? "join" : "join-${generation}"]
  accepted_join = slice(local.join_keys, 0, var.join_secrets.newest - var.join_secrets.oldest + 1)
  # The pair stays after a rotation: an instance that has not been replaced yet reads it when its server restarts.
  join_pairs = var.join_secrets.newest == 1 ? {} : { "${local.join_keys[0]}-pair" = slice(local.join_keys, 0, 2) }

  accepted_join_arns = [for key in local.accepted_join : aws_secretsmanager_secret.all[key].arn]
  join_pair_arns     = [for key in keys(local.join_pairs) : aws_secretsmanager_secret.join_pair[key].arn]
  join_secret_arn    = one(length(local.accepted_join) == 1 ? local.accepted_join_arns : local.join_pair_arns)
}

ephemeral "aws_secretsmanager_secret_version" "join" {
  for_each  = toset(flatten(values(local.join_pairs)))
  secret_id = aws_secretsmanager_secret_version.all[each.key].secret_id
}

resource "aws_secretsmanager_secret" "join_pair" {
  for_each    = local.join_pairs
  name_prefix = "${local.name}-${each.key}-"
  description = "the new and the old join secret of ${local.name}"
  kms_key_id  = local.kms_key_arn
  tags        = var.tags
}

resource "aws_secretsmanager_secret_version" "join_pair" {
  for_each  = local.join_pairs
  secret_id = aws_secretsmanager_secret.join_pair[each.key].id
  secret_string_wo = join("\n", [
    for key in each.value : ephemeral.aws_secretsmanager_secret_version.join[key].secret_string
  ])
  secret_string_wo_version = local.secret_version
}
