# The secrets engine "database". The MySQL connection is only stored, and never opened.

resource "vault_mount" "database" {
  path = "database"
  type = "database"
}

resource "vault_password_policy" "database" {
  name   = "database"
  policy = "length = 24\nrule \"charset\" { charset = \"abcdefgh0123'\" }"
}

resource "vault_database_secret_backend_connection" "database_postgresql" {
  backend                  = vault_mount.database.path
  name                     = "postgresql"
  allowed_roles            = ["reader", "static-*"]
  password_policy          = vault_password_policy.database.name
  root_rotation_statements = ["ALTER ROLE \"{{name}}\" PASSWORD '{{password}}'"]

  postgresql {
    connection_url          = var.postgresql_url
    max_open_connections    = 3
    max_connection_lifetime = 300
    password_authentication = "scram-sha-256"
    username_template       = "tf-{{.RoleName}}-{{random 8}}"
  }
}

resource "vault_database_secret_backend_role" "database_reader" {
  backend     = vault_mount.database.path
  name        = "reader"
  db_name     = vault_database_secret_backend_connection.database_postgresql.name
  default_ttl = 3600
  max_ttl     = 86400
  creation_statements = [
    "CREATE ROLE \"{{name}}\" LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}'",
    "GRANT SELECT, INSERT ON ALL TABLES IN SCHEMA public TO \"{{name}}\"",
  ]
}

# The statements create the users, because the database is empty.
resource "vault_database_secret_backend_static_role" "database_static" {
  for_each          = toset(["period", "schedule"])
  backend           = vault_mount.database.path
  name              = "static-${each.key}"
  db_name           = vault_database_secret_backend_connection.database_postgresql.name
  username          = "tf_${each.key}"
  rotation_period   = each.key == "period" ? 86400 : null
  rotation_schedule = each.key == "schedule" ? "0 3 * * SAT" : null
  rotation_window   = each.key == "schedule" ? 7200 : null
  rotation_statements = [
    "DROP ROLE IF EXISTS \"{{name}}\"",
    "CREATE ROLE \"{{name}}\" LOGIN PASSWORD '{{password}}'",
  ]
}

resource "vault_database_secrets_mount" "database_mysql" {
  path = "database-mysql"

  mysql {
    name              = "mysql"
    connection_url    = "{{username}}:{{password}}@tcp(127.0.0.1:0)/"
    username          = "admin"
    password          = "unused"
    allowed_roles     = ["*"]
    verify_connection = false
  }
}
