# The server options that depend on other inputs.
locals {
  # Links must name a host with an address. Only whole_domain gives a domain one, and only to the first domain.
  name_options = var.whole_domain && length(var.additional_domains) == 0 ? {} : {
    "public_name" = var.whole_domain ? var.domain : local.names.chat
  }

  # With an account source, the server refuses a first account that is not local.
  first_user     = split("@", try(var.options["first_account.address"], var.administrator))[0]
  local_accounts = try(var.options["hosts.source.local_accounts"], [])
  source_options = !can(var.options["hosts.source.kind"]) ? {} : {
    "hosts.source.local_accounts" = try(distinct(concat(local.local_accounts, [local.first_user])), local.local_accounts)
  }
}
