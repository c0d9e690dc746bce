"""Replays histories of an LDAP directory on Vault and on Strongroom, and compares the access. See README.md.

directory     two OpenLDAP servers with the same entries, and the people in them
deployment    a server with policies, and what an administrator and a user can do with one of its mounts
world         what is true in one history
history       the random steps of one history
accounts      which entry owns which name, by the rules of the manual
invariants    judges one login
"""
