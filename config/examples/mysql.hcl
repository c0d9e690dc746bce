# Node of a cluster with MySQL or MariaDB as storage and HA lock, for trials on one machine.
#
# Create the user, and start the server, which creates the database and its tables:
#
#   sudo mysql -e "CREATE USER strongroom@'127.0.0.1' IDENTIFIED BY 'change-me'"
#   sudo mysql -e "GRANT CREATE, SELECT, INSERT, UPDATE, DELETE ON strongroom.* TO strongroom@'127.0.0.1'"
#   strongroom server -config=config/examples/mysql.hcl
#
# Every node needs its own cluster_addr. Nodes on the same machine also need their own api_addr,
# address and cluster_address. These commands create the files of a second and a third node:
#
#   sed 's/:820/:821/' config/examples/mysql.hcl > node-2.hcl
#   sed 's/:820/:822/' config/examples/mysql.hcl > node-3.hcl
#
# On several machines, use TLS as in file.hcl, and replace plaintext_connection_allowed with
# tls_ca_file. The variable STRONGROOM_MYSQL_PASSWORD keeps the password out of this file.

storage "mysql" {
  address                      = "127.0.0.1:3306"
  username                     = "strongroom"
  password                     = "change-me"
  database                     = "strongroom"
  plaintext_connection_allowed = true
  ha_enabled                   = true
}

listener "tcp" {
  address         = "127.0.0.1:8200"
  cluster_address = "127.0.0.1:8201"
  tls_disable     = true
}

# URLs of this node: the first one for clients, the second one for the other nodes.
api_addr     = "http://127.0.0.1:8200"
cluster_addr = "https://127.0.0.1:8201"

# Mounts in namespaces cannot use the cloud or pod identity of this server.
disable_server_identity_in_namespaces = true
