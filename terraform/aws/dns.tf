# tflint-ignore: terraform_unused_declarations # It is read for its postcondition.
data "aws_route53_zone" "main" {
  zone_id = var.zone_id
  lifecycle {
    postcondition {
      condition     = endswith(".${var.domain}", ".${trimsuffix(self.name, ".")}")
      error_message = "The zone ${var.zone_id} is that of ${self.name}, which ${var.domain} does not belong to."
    }
  }
}

locals {
  addresses = concat(values(local.names), var.whole_domain ? [var.domain] : [])
  srv_records = {
    for service in local.services : service.record => "${service.priority} 0 ${service.port} ${local.names.chat}."...
    if service.record != null
  }
}

resource "aws_route53_record" "service" {
  for_each = local.srv_records
  zone_id  = var.zone_id
  name     = "${each.key}.${var.domain}"
  type     = "SRV"
  ttl      = 300
  records  = each.value
}

resource "aws_route53_record" "address" {
  for_each = { for pair in setproduct(local.addresses, local.ipv6 ? ["A", "AAAA"] : ["A"]) : "${pair[0]} ${pair[1]}" => pair }
  zone_id  = var.zone_id
  name     = each.value[0]
  type     = each.value[1]
  alias {
    name                   = aws_lb.main.dns_name
    zone_id                = aws_lb.main.zone_id
    evaluate_target_health = false
  }
}

# Nobody else may certify these names. The domain itself has no such record: it would hold for all names below it. With another authority, records of your own say which.
resource "aws_route53_record" "authority" {
  for_each = can(var.options["acme.directory_url"]) ? [] : toset(values(local.names))
  zone_id  = var.zone_id
  name     = each.key
  type     = "CAA"
  ttl      = 300
  records  = ["0 issue \"letsencrypt.org\"", "0 issuewild \";\""]
}
