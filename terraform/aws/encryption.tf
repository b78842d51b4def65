# The customer managed key. Without one, AWS encrypts everything with its own keys.
locals {
  # Not from the variable, so that no resource changes before the check that the key is still the same.
  kms_key_arn = terraform_data.deployment.input

  kms_statements = [for key in var.kms_key[*] : {
    Sid      = "Key"
    Effect   = "Allow"
    Action   = ["kms:Decrypt", "kms:DescribeKey", "kms:Encrypt", "kms:GenerateDataKey*", "kms:ReEncrypt*"]
    Resource = local.kms_key_arn
    Condition = {
      StringEquals = {
        "kms:ViaService" = [for name in ["logs", "s3", "secretsmanager"] : "${name}.${data.aws_region.here.region}.amazonaws.com"]
      }
    }
  }]
}

resource "aws_s3_bucket_server_side_encryption_configuration" "main" {
  count  = var.kms_key == null ? 0 : 1
  bucket = aws_s3_bucket.main.id
  rule {
    bucket_key_enabled = true
    apply_server_side_encryption_by_default {
      sse_algorithm     = "aws:kms"
      kms_master_key_id = local.kms_key_arn
    }
  }
}
