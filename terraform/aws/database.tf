locals {
  database_address = local.database_addresses[0]
  reader_address   = try(local.database_addresses[1], null)
  database_addresses = [
    for database in concat([aws_db_instance.main], aws_db_instance.reader) :
    "postgres://eider@${database.address}:5432/eider?sslmode=verify-full&sslrootcert=${local.files.authority.path}"
  ]

  # RDS keeps the password itself and changes it every week. From a database that it does so for, it makes no readers; then
  # the password is one of ours.
  database_secret = var.reader ? aws_secretsmanager_secret.all["database"].arn : aws_db_instance.main.master_user_secret[0].secret_arn

  # If RDS upgraded a pinned minor version, the next apply would attempt a downgrade.
  auto_minor_upgrade = !strcontains(var.postgres_version, ".")

  database_ca_file = coalesce(var.database_ca_file, "${path.module}/authority.pem")
  restores         = var.restore_snapshot != null || var.restore_point_in_time != null
}

data "aws_region" "here" {
  lifecycle {
    postcondition {
      # Looks for the CA's name in the certificates. It has three base64 forms, depending on its offset.
      condition = anytrue([
        for shift in range(3) : strcontains(
          replace(file(local.database_ca_file), "/\\s/", ""),
          base64encode(regex("^.{${shift}}((?:...)*)", "Amazon RDS ${self.region} Root CA RSA2048 G1")[0]),
        )
      ])
      error_message = <<-EOT
        ${local.database_ca_file} lacks the certificate "Amazon RDS ${self.region} Root CA RSA2048 G1", so members could not connect
        to the database. Download https://truststore.pki.rds.amazonaws.com/global/global-bundle.pem, and set database_ca_file.
      EOT
    }
  }
}

# Its random ID gives each deployment's final snapshot a name of its own. It also records the KMS key of the first apply.
resource "terraform_data" "deployment" {
  input = one(var.kms_key[*].arn)
  lifecycle {
    ignore_changes = [input]
    postcondition {
      condition     = self.input == one(var.kms_key[*].arn)
      error_message = <<-EOT
        kms_key cannot change, because RDS cannot change the key of a database. This deployment was created with
        ${coalesce(self.input, "no kms_key")}. See "Your own KMS key" in docs/deploy/aws-company.md.
      EOT
    }
  }
}

resource "aws_db_subnet_group" "main" {
  name       = local.name
  subnet_ids = local.subnet_ids["database"]
  tags       = local.tags
}

resource "aws_db_instance" "main" {
  identifier_prefix      = "eider-"
  engine                 = "postgres"
  engine_version         = var.postgres_version
  instance_class         = var.database_type
  db_name                = local.restores ? null : "eider" # A backup brings its own name, user and size.
  username               = local.restores ? null : "eider"
  db_subnet_group_name   = aws_db_subnet_group.main.name
  vpc_security_group_ids = [aws_security_group.all["database"].id]
  ca_cert_identifier     = "rds-ca-rsa2048-g1"

  manage_master_user_password   = var.reader ? null : true
  master_user_secret_kms_key_id = var.reader ? null : local.kms_key_arn
  password_wo                   = var.reader ? jsondecode(ephemeral.aws_secretsmanager_secret_version.database[0].secret_string).password : null
  password_wo_version           = var.reader ? local.secret_version : null

  # It grows by itself.
  storage_type          = "gp3"
  allocated_storage     = local.restores ? null : var.database_gib
  max_allocated_storage = var.database_max_gib
  storage_encrypted     = true
  kms_key_id            = local.kms_key_arn

  # A standby in another zone has each commit before it is acknowledged.
  multi_az                    = var.multi_az
  apply_immediately           = var.apply_immediately
  auto_minor_version_upgrade  = local.auto_minor_upgrade
  allow_major_version_upgrade = true
  maintenance_window          = var.maintenance_window
  backup_window               = var.backup_window
  backup_retention_period     = var.backup_retention_days
  copy_tags_to_snapshot       = true
  deletion_protection         = var.deletion_protection
  final_snapshot_identifier   = replace("${local.name}-last-${substr(terraform_data.deployment.id, 0, 8)}", "/[.-]+/", "-")
  tags                        = local.tags

  snapshot_identifier = var.restore_snapshot
  dynamic "restore_to_point_in_time" {
    for_each = var.restore_point_in_time[*]
    iterator = point
    content {
      source_db_instance_identifier = point.value.source
      restore_time                  = point.value.time
      use_latest_restorable_time    = point.value.time == null ? true : null
    }
  }

  lifecycle {
    # Otherwise setting or removing a restore input would delete the database. A restored one keeps the key of its backup.
    ignore_changes = [snapshot_identifier, restore_to_point_in_time, kms_key_id]
    postcondition {
      condition = (var.restore_snapshot == null || self.snapshot_identifier == var.restore_snapshot) && alltrue([
        for point in var.restore_point_in_time[*] : anytrue([
          for used in self.restore_to_point_in_time :
          used.source_db_instance_identifier == point.source && coalesce(used.restore_time, "latest") == coalesce(point.time, "latest")
        ])
      ])
      error_message = <<-EOT
        A restore creates a new database, but this deployment already has one. Stop all instances, and remove aws_db_instance.main
        from the state first: see "Restore the database" in docs/deploy/aws-databases.md.
      EOT
    }
  }
}

# A replica cannot change its source, so it is replaced after a restore.
resource "terraform_data" "reader_source" {
  input = aws_db_instance.main.identifier
}

resource "aws_db_instance" "reader" {
  count                      = var.reader ? 1 : 0
  identifier_prefix          = "eider-reader-"
  replicate_source_db        = aws_db_instance.main.identifier
  instance_class             = var.database_type
  vpc_security_group_ids     = [aws_security_group.all["database"].id]
  ca_cert_identifier         = aws_db_instance.main.ca_cert_identifier
  apply_immediately          = var.apply_immediately
  auto_minor_version_upgrade = local.auto_minor_upgrade
  maintenance_window         = var.maintenance_window
  storage_encrypted          = true
  max_allocated_storage      = var.database_max_gib
  copy_tags_to_snapshot      = true
  skip_final_snapshot        = true # it has nothing of its own
  tags                       = merge(var.tags, { Name = "${local.name} reader" })

  lifecycle {
    replace_triggered_by = [terraform_data.reader_source]
  }
}
