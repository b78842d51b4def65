# The archive databases. Each has two secrets: its password, from which RDS creates it, and its URL, which members read.
# The URL includes the password and is not read again when PostgreSQL rejects it, so RDS must not rotate the password.
locals {
  # Taken from the version, so that members get an ARN only after the database exists and the secret has a value.
  archive_secrets = { for name, version in aws_secretsmanager_secret_version.archive : name => version.secret_id }

  archive_options = length(var.archive_databases) == 0 ? {} : {
    "storage.archives" = concat(
      try(var.options["storage.archives"], []),
      [for name, arn in local.archive_secrets : { name = name, dsn = "aws-secret:${arn}" }],
    )
  }
}

ephemeral "aws_secretsmanager_secret_version" "archive_password" {
  for_each  = var.archive_databases
  secret_id = aws_secretsmanager_secret_version.all["archive-${each.key}"].secret_id
}

resource "aws_db_instance" "archive" {
  for_each               = var.archive_databases
  identifier_prefix      = "eider-archive-" # Not every name is valid in an RDS identifier.
  engine                 = "postgres"
  engine_version         = var.postgres_version
  instance_class         = coalesce(each.value.type, var.database_type)
  db_name                = "eider"
  username               = "eider"
  db_subnet_group_name   = aws_db_subnet_group.main.name
  vpc_security_group_ids = [aws_security_group.all["database"].id]
  ca_cert_identifier     = "rds-ca-rsa2048-g1"

  password_wo         = ephemeral.aws_secretsmanager_secret_version.archive_password[each.key].secret_string
  password_wo_version = local.secret_version

  storage_type          = "gp3"
  allocated_storage     = each.value.gib
  max_allocated_storage = each.value.max_gib
  storage_encrypted     = true
  kms_key_id            = local.kms_key_arn

  multi_az                    = var.multi_az
  apply_immediately           = var.apply_immediately
  auto_minor_version_upgrade  = local.auto_minor_upgrade
  allow_major_version_upgrade = true
  maintenance_window          = var.maintenance_window
  backup_window               = var.backup_window
  backup_retention_period     = var.backup_retention_days
  copy_tags_to_snapshot       = true
  deletion_protection         = var.deletion_protection
  tags                        = merge(var.tags, { Name = "${local.name} archive ${each.key}" })

  # The secret's name has a unique suffix, so an entry can be removed, added and removed again. The reference also keeps the secret
  # if RDS refuses to delete the database: members cannot start without it.
  final_snapshot_identifier = replace("${aws_secretsmanager_secret.archive[each.key].name}-last", "/[.-]+/", "-")

  lifecycle {
    # Another key would replace the database.
    ignore_changes = [kms_key_id]
  }
}

resource "aws_secretsmanager_secret" "archive" {
  for_each    = var.archive_databases
  name_prefix = "${local.name}-archive-${each.key}-dsn-"
  description = "the URL of the archive database ${each.key} of ${local.name}"
  kms_key_id  = local.kms_key_arn
  tags        = var.tags
}

resource "aws_secretsmanager_secret_version" "archive" {
  for_each  = var.archive_databases
  secret_id = aws_secretsmanager_secret.archive[each.key].arn
  secret_string_wo = format(
    "postgres://eider:%s@%s:5432/eider?sslmode=verify-full&sslrootcert=%s",
    ephemeral.aws_secretsmanager_secret_version.archive_password[each.key].secret_string,
    aws_db_instance.archive[each.key].address,
    local.files.authority.path,
  )
  # A write-only value is stored again only when this number changes, so it depends on the password's version and the address.
  secret_string_wo_version = local.secret_version + parseint(substr(sha256(aws_db_instance.archive[each.key].address), 0, 7), 16)
}
