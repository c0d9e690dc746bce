"""Compares the CLI with that of Vault. See ../vault-cli.md.

flags        reads the commands and flags from the help of both programs, and compares them
script       runs commands.txt with one program, on a server of its own
output       compares two results
exceptions   the differences that vault-cli.md lists
"""
