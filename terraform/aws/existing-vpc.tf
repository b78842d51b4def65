# The subnets and the S3 endpoint of var.vpc. The module only reads them.
data "aws_subnet" "existing" {
  for_each = merge([
    for kind, ids in local.existing_subnet_ids : { for index, id in ids : "${kind}-${index}" => id }
  ]...)
  id = each.value
  lifecycle {
    postcondition {
      condition     = self.vpc_id == var.vpc.id
      error_message = "The subnet ${self.id} belongs to ${self.vpc_id}, not to ${var.vpc.id}."
    }
  }
}

data "aws_vpc_endpoint" "existing" {
  count = local.own_vpc ? 0 : 1
  id    = var.vpc.s3_endpoint_id
  lifecycle {
    postcondition {
      condition     = self.vpc_id == var.vpc.id && endswith(self.service_name, ".s3")
      error_message = "${self.id} is not an S3 endpoint of ${var.vpc.id}. Instances download the binary through that endpoint."
    }
  }
}

locals {
  existing_subnet_ids = local.own_vpc ? {} : {
    balancer = var.vpc.load_balancer_subnet_ids
    machines = var.vpc.instance_subnet_ids
    database = var.vpc.database_subnet_ids
  }
  existing_subnets = {
    for kind in ["balancer", "machines"] :
    kind => [for name, subnet in data.aws_subnet.existing : subnet if startswith(name, kind)]
  }
  existing_zones = { for kind, subnets in local.existing_subnets : kind => toset([for one in subnets : one.availability_zone]) }
}
