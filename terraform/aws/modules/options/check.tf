# Runs `eider config check` during the apply, for the rules that the schema cannot express.
variable "user_data" {
  description = "The rendered user data, which contains the configuration file."
  type        = string
}

variable "binary" {
  description = "The binary of the instances. If it cannot run on this machine, the check is skipped."
  type        = string
}

variable "local_binary" {
  description = "A binary for this machine to use instead. It must run."
  type        = string
  default     = null
}

locals {
  check_script = <<-EOT
    if [ "$OPTIONAL" = true ] && ! "$BINARY" --version >/dev/null 2>&1; then
      echo "The configuration is not checked, because $BINARY does not run on this machine. Set local_binary."
      exit 0
    fi
    directory=$(mktemp -d) && cd "$directory" || exit 1
    trap 'rm -r "$directory"' EXIT
    printf %s "$CONFIGURATION" >eider.toml
    env -i AWS_EC2_METADATA_DISABLED=true "$BINARY" --config eider.toml config check --no-files >/dev/null
  EOT
}

resource "terraform_data" "check" {
  triggers_replace = [sha256(var.user_data), var.local_binary != null]

  provisioner "local-exec" {
    quiet   = true
    command = startswith(abspath(path.root), "/") ? local.check_script : "echo The configuration is not checked on Windows."
    environment = {
      BINARY        = abspath(coalesce(var.local_binary, var.binary))
      OPTIONAL      = var.local_binary == null
      CONFIGURATION = replace(yamldecode(var.user_data).write_files[0].content, "{{ ds.meta_data.public_ipv4 }}", "198.51.100.1")
    }
  }
}
