# Renders the cloud-init configuration of each node. The modules aws and azure share this module.

terraform {
  required_version = ">= 1.8"
}

# Records the time of the plan that creates the cluster. Only this plan lets node-1 found a cluster.
# A machine that a later plan creates can only join.
resource "terraform_data" "founding" {
  input = plantimestamp()

  lifecycle {
    ignore_changes = [input]
  }
}

# Records the first value of each fixed variable, and stops a plan that has another value.
resource "terraform_data" "fixed" {
  for_each = var.fixed
  input    = each.value

  lifecycle {
    ignore_changes = [input]

    postcondition {
      condition     = self.input == each.value
      error_message = "${each.key} cannot change after the cluster is created. Set it to ${self.input} again, or create a second cluster and restore a snapshot. This plan has ${each.value}."
    }
  }
}

locals {
  folder     = "/opt/strongroom-setup"
  data_nodes = { for name, address in var.addresses : name => "${address}:8200" if name != "witness" }
  peers      = { for name in keys(var.addresses) : name => [for peer, address in local.data_nodes : address if peer != name] }
  founder    = terraform_data.founding.input == plantimestamp() ? "node-1" : ""
  ca_files   = { for pem in compact([var.certificate_authority]) : "ca.pem" => pem }

  common_answers = {
    for name, address in var.addresses : name => { node_id = name, address = "${address}:8200", yes = true }
  }
  data_answers = merge(
    { seal = var.seal, seal_settings = var.seal_settings, tls = var.tls, tls_name = var.tls_names },
    { for key, value in { tls_settings = var.tls_settings } : key => value if length(value) > 0 },
  )
  join_answers = {
    for name, answers in local.common_answers : name => (
      name == "witness"
      ? jsonencode(merge(answers, { witness = true }))
      : jsonencode(merge(answers, local.data_answers, { join_address = local.peers[name] }))
    )
  }

  share_key_files = { for index, key in var.recovery.pgp_keys : format("share-%03d.asc", index + 1) => key }
  root_key_files  = { for key in compact([var.recovery.root_token_pgp_key]) : "root-token.asc" => key }
  first_answers = merge(
    local.common_answers["node-1"],
    local.data_answers,
    {
      first         = true
      key_shares    = var.recovery.shares
      key_threshold = var.recovery.threshold
      keys_file     = "/root/strongroom-keys.json"
    },
    length(local.share_key_files) == 0 ? {} : { pgp_keys = formatlist("${local.folder}/%s", keys(local.share_key_files)) },
    { for file in keys(local.root_key_files) : "root_token_pgp_key" => "${local.folder}/${file}" },
    # The other nodes get the authority from the cluster. With the file, they would expect addresses in the certificate.
    { for file in keys(local.ca_files) : "tls_ca_file" => "${local.folder}/${file}" },
  )
  founder_files = merge({ "first.json" = jsonencode(local.first_answers) }, local.share_key_files, local.root_key_files, local.ca_files)

  files = {
    for name in keys(var.addresses) : name => merge(name == local.founder ? local.founder_files : {}, {
      "answers.json" = local.join_answers[name]
      # Git on Windows can check this script out with CRLF.
      "run" = replace(file("${path.module}/run"), "\r", "")
      "settings" = join("\n", [
        "NODE='${name}'",
        "PEERS='${join(" ", local.peers[name])}'",
        "FOUND_UNTIL='${timeadd(terraform_data.founding.input, "24h")}'",
        "PACKAGE_URL='${var.package_url}'",
        "PACKAGE_SHA256='${lower(trimspace(var.package_sha256))}'",
        "",
      ])
    })
  }

  cloud_config = {
    for name, files in local.files : name => "#cloud-config\n${jsonencode({
      write_files = concat(
        [for file, content in files : { path = "${local.folder}/${file}", content = content, permissions = file == "run" ? "0755" : "0644" }],
        [{ path = "/etc/systemd/system/strongroom-setup.service", content = file("${path.module}/strongroom-setup.service"), permissions = "0644" }],
      )
      runcmd = [["systemctl", "enable", "--now", "--no-block", "strongroom-setup.service"]]
    })}\n"
  }
}

output "cloud_config" {
  description = "The cloud-init configuration of each node, by its name."
  value       = local.cloud_config
}
