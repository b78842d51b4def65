data "aws_caller_identity" "here" {}
data "aws_partition" "here" {}

# What a machine may do. Whoever takes one over may do the same, so it is no more than the server does.
resource "aws_iam_role_policy" "machine" {
  name = "machine"
  role = aws_iam_role.machine.id
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = concat(module.operations.statements, local.kms_statements, [
      {
        Sid    = "Secrets"
        Effect = "Allow"
        Action = "secretsmanager:GetSecretValue"
        Resource = concat(
          local.accepted_join_arns, local.join_pair_arns, [aws_secretsmanager_secret.all["password"].arn],
          [local.database_secret], values(local.archive_secrets), var.secret_arns,
        )
      },
      {
        Sid      = "Uploads"
        Effect   = "Allow"
        Action   = ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"]
        Resource = "${aws_s3_bucket.main.arn}/${local.uploads}*"
      },
      {
        Sid      = "Backups"
        Effect   = "Allow"
        Action   = ["s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload"]
        Resource = "${aws_s3_bucket.main.arn}/${local.backups}*"
      },
      {
        # Not for a prefix alone: S3 then says "forbidden" of a file that is not there.
        Sid      = "UploadsList"
        Effect   = "Allow"
        Action   = "s3:ListBucket"
        Resource = aws_s3_bucket.main.arn
      },
      {
        Sid      = "Certificates"
        Effect   = "Allow"
        Action   = "route53:ChangeResourceRecordSets"
        Resource = module.operations.zone_arns
        Condition = {
          "ForAllValues:StringLike"   = { "route53:ChangeResourceRecordSetsNormalizedRecordNames" = "_acme-challenge.*" }
          "ForAllValues:StringEquals" = { "route53:ChangeResourceRecordSetsRecordTypes" = "TXT" }
        }
      },
      {
        Sid      = "CertificatesWait"
        Effect   = "Allow"
        Action   = "route53:GetChange"
        Resource = "arn:${data.aws_partition.here.partition}:route53:::change/*"
      },
      {
        Sid    = "Hooks"
        Effect = "Allow"
        Action = ["autoscaling:CompleteLifecycleAction", "autoscaling:RecordLifecycleActionHeartbeat"]
        # By its name: the group itself comes after these rights, which its first machines need.
        Resource = join(":", [
          "arn", data.aws_partition.here.partition, "autoscaling", data.aws_region.here.region,
          data.aws_caller_identity.here.account_id, "autoScalingGroup", "*", "autoScalingGroupName/${local.name}",
        ])
      },
    ])
  })
}

resource "aws_iam_role" "machine" {
  name_prefix          = "eider-"
  permissions_boundary = var.permissions_boundary
  assume_role_policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Action    = "sts:AssumeRole"
      Principal = { Service = "ec2.amazonaws.com" }
    }]
  })
  tags = local.tags
}

resource "aws_iam_instance_profile" "machine" {
  name_prefix = "eider-"
  role        = aws_iam_role.machine.name
  tags        = var.tags
}
