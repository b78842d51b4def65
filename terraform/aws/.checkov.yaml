# With these exceptions, `checkov -d .` reports nothing (Checkov 3.4.5). docs/deploy/aws-company.md explains the main ones.
framework: [terraform]
skip-check:
  # Keys: AWS encrypts everything with its own, unless kms_key is set.
  - CKV_AWS_145 # buckets
  - CKV_AWS_149 # secrets
  - CKV_AWS_158 # the log
  - CKV_AWS_189 # disks
  # Records of who did what cost extra, and those of a chat say who talks with whom. The server has logs and figures.
  - CKV_AWS_18 # buckets
  - CKV_AWS_91 # the balancer
  - CKV_AWS_118 # the database, measured each second
  - CKV_AWS_126 # machines, measured each minute
  - CKV_AWS_129 # the database's log
  - CKV_AWS_338 # the server's log, kept for a year
  - CKV_AWS_353 # the database's queries
  - CKV2_AWS_11 # the network
  - CKV2_AWS_30 # the database's queries
  - CKV2_AWS_62 # changes in buckets
  # Files of users: what they remove is to be gone, and is nowhere else.
  - CKV_AWS_21 # versions
  - CKV_AWS_144 # copies in another region
  # Secrets: the join secret is rotated with the input join_secrets; the first password is the user's to change.
  - CKV2_AWS_57
  # The server logs in to the database with a password, which RDS changes.
  - CKV_AWS_161
  # The program may be fetched by anybody within the network, and by nobody else.
  - CKV_AWS_70
  # The balancer keeps nothing: the DNS records follow a new one.
  - CKV_AWS_150
  # It passes port 80 to the server, which sends browsers to HTTPS.
  - CKV2_AWS_20
  # The zones are the first three by name, and new ones have later names.
  - CKV_AWS_394
  # One machine alone has to have a public address.
  - CKV_AWS_88
  # Mistaken: tags are in the launch template; port 22 is open to the endpoint's group alone; t4g has it always.
  - CKV_AWS_153
  - CKV_AWS_24
  - CKV_AWS_135
  # Mistaken: minor upgrades are automatic unless postgres_version names a minor version.
  - CKV_AWS_226
  # Mistaken: aws_default_security_group.unused removes all rules of the default group.
  - CKV2_AWS_12
  # Mistaken: the group for SSH is attached to the EC2 Instance Connect Endpoint.
  - CKV2_AWS_5
