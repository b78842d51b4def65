locals {
  uploads = "uploads/"
  backups = "backups/"

  # The destination also has the erasures and revocations, which must outlive the instances and a restore of the database.
  backup_options = can(var.options["backup.directory"]) || can(var.options["backup.bucket.name"]) ? {} : {
    "backup.bucket.name"   = aws_s3_bucket.main.bucket
    "backup.bucket.region" = data.aws_region.here.region
    "backup.bucket.prefix" = local.backups
  }

  # No other bucket has the uploads and backups, and versioning would keep erased files. So only the server may delete them.
  protections = concat(
    [{ Sid = "KeepBucket", Effect = "Deny", Principal = "*", Action = "s3:DeleteBucket", Resource = aws_s3_bucket.main.arn }],
    [for kept in local.kept : {
      Sid       = kept.sid
      Effect    = "Deny"
      Principal = "*"
      # The console's "Empty bucket" deletes by version, also without versioning.
      Action    = ["s3:DeleteObject", "s3:DeleteObjectVersion"]
      Resource  = "${aws_s3_bucket.main.arn}/${kept.prefix}*"
      Condition = { ArnNotEquals = { "aws:PrincipalArn" = aws_iam_role.machine.arn } }
    }],
  )
  kept = [
    for section, kept in {
      uploads = { sid = "KeepUploads", prefix = local.uploads }
      backup  = { sid = "KeepBackups", prefix = local.backups }
    } : kept
    # A server with keys of its own does not act as the instances' role.
    if !can(var.options["${section}.bucket.access_key"]) && !can(var.options["${section}.bucket.access_key_file"])
  ]

  # What a machine fetches at its first start, before it has any program to prove who it is: from the network's endpoint.
  files = {
    for name, file in merge(module.operations.files, module.binary.local_files, {
      authority = { source = local.database_ca_file, path = "/etc/eider/authority.pem", mode = "644" }
      }) : name => merge(file, {
      sha256  = filesha256(file.source)
      key     = "machine/${name}/${filesha256(file.source)}"
      address = "https://${aws_s3_bucket.main.bucket_regional_domain_name}/machine/${name}/${filesha256(file.source)}"
    })
  }
}

resource "aws_s3_bucket" "main" {
  bucket_prefix = "eider-"
  tags          = local.tags
}

resource "aws_s3_bucket_public_access_block" "main" {
  bucket                  = aws_s3_bucket.main.id
  block_public_acls       = true
  block_public_policy     = true
  ignore_public_acls      = true
  restrict_public_buckets = true
}

resource "aws_s3_bucket_policy" "main" {
  bucket = aws_s3_bucket.main.id
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = concat([
      {
        Sid       = "MachinesFetch"
        Effect    = "Allow"
        Principal = "*"
        Action    = "s3:GetObject"
        Resource  = "${aws_s3_bucket.main.arn}/machine/*"
        Condition = { StringEquals = { "aws:SourceVpce" = local.s3_endpoint_id } }
      },
      {
        Sid       = "OnlyByTls"
        Effect    = "Deny"
        Principal = "*"
        Action    = "s3:*"
        Resource  = [aws_s3_bucket.main.arn, "${aws_s3_bucket.main.arn}/*"]
        Condition = { Bool = { "aws:SecureTransport" = "false" } }
      },
    ], [for statement in local.protections : statement if var.deletion_protection])
  })
  depends_on = [aws_s3_bucket_public_access_block.main]
}

resource "aws_s3_bucket_lifecycle_configuration" "main" {
  bucket = aws_s3_bucket.main.id
  rule {
    id     = "unfinished uploads"
    status = "Enabled"
    filter {}
    abort_incomplete_multipart_upload {
      days_after_initiation = 1
    }
  }
}

# Browsers bring and get files straight here, sent by the server, and then do not say from which page.
resource "aws_s3_bucket_cors_configuration" "main" {
  bucket = aws_s3_bucket.main.id
  cors_rule {
    allowed_methods = ["GET", "PUT"]
    allowed_origins = ["*"]
    allowed_headers = ["*"]
  }
}

# Each key is a resource of its own. If one resource changed its key, a failed apply would leave the old object queued for
# deletion, and going back would upload that object and then delete it.
resource "aws_s3_object" "machine" {
  for_each = { for file in local.files : file.key => file }
  bucket   = aws_s3_bucket.main.id
  key      = each.value.key
  source   = each.value.source
  # Instances download these files without credentials, which S3 refuses for an object with a KMS key.
  server_side_encryption = "AES256"

  # S3 refuses an object with more than ten tags.
  override_provider {
    default_tags {
      tags = {}
    }
  }
  lifecycle {
    # An old file is deleted only after the group has stopped launching instances that need it.
    create_before_destroy = true
  }
}
