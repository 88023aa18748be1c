"""Writes the archive from which MinIO imports a user who may write, and one who may only list and read."""

import json
import sys
import zipfile

READ = {"Effect": "Allow", "Action": ["s3:ListBucket", "s3:GetObject"], "Resource": ["arn:aws:s3:::*"]}
POLICIES = {"NEW": "readwrite", "READ": "list-and-read"}

users = {f"{name}-ACCESS-KEY": {"secretKey": f"{name}-SECRET-KEY", "status": "enabled"} for name in POLICIES}
mappings = {f"{name}-ACCESS-KEY": {"version": 1, "policy": policy} for name, policy in POLICIES.items()}
policies = {"list-and-read": {"Version": "2012-10-17", "Statement": [READ]}}
with zipfile.ZipFile(sys.argv[1], "w") as archive:
    archive.writestr("iam-assets/policies.json", json.dumps(policies))
    archive.writestr("iam-assets/users.json", json.dumps(users))
    archive.writestr("iam-assets/user_mappings.json", json.dumps(mappings))
