# Settings of Drossel on this machine. Each is a flag of "drossel serve" by its name, and "drossel serve --help" lists them all.
# After a change run "systemctl restart drossel".

# The limits. A change of this file counts at once.
policy: /etc/drossel/policies.yaml

# What outlives the process: tokens, limits of single keys, counts of long limits.
data-dir: /var/lib/drossel

# Whoever has this token may do everything. The installation made it for this machine alone.
admin-token-file: /etc/drossel/admin.token

# Nodes of a cluster know each other by this secret. The installation made it for this machine alone.
secret-file: /etc/drossel/secret

# Memory for counts, in bytes. The default is 1 GiB, or less if the service has a MemoryMax.
#table-bytes: 1073741824


# Callers on other machines
#
# Only programs on this machine can ask, and they need no token. Remove the # of the two lines below to let others ask.
# Then each caller needs a token. This command makes one that may ask for checks and do nothing else:
#
#   drossel token new shop --token-file /etc/drossel/admin.token > shop.token

# JSON over HTTP, health and metrics.
#http: 0.0.0.0:7080

# gRPC.
#grpc: 0.0.0.0:7070


# A cluster of three machines, here 10.0.0.1, 10.0.0.2 and 10.0.0.3
#
#   1. Copy /etc/drossel/secret and /etc/drossel/admin.token from the first machine over those of the others.
#   2. On each machine remove the # of the three lines below. Change the name and the address to its own.
#   3. Let the machines reach each other, and nobody else reach them, at port 7946 (TCP and UDP) and port 7947 (TCP).
#   4. Run "systemctl restart --no-block drossel" on each; without --no-block it waits until the node has joined the others.
#      This command then lists all three:
#
#        drossel members --token-file /etc/drossel/admin.token

# The name of this machine in the cluster. No other may have it.
#name: node-1

# The address of this machine, at which the others reach it.
#gossip: 10.0.0.1:7946

# All machines of the cluster, the same on each.
#join: [10.0.0.1:7946, 10.0.0.2:7946, 10.0.0.3:7946]
