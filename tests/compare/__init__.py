"""Sends the same generated requests to Strongroom and to Vault, and compares the results. See README.md.

sandbox, servers, connection    run both servers without a network, and talk to them
catalog, hints, keys            the endpoints, and valid values for their fields
sequences, spellings, policies  generate calls
lifecycles                      the steps from issuing a credential to using it after its revocation
pair, session, results          run calls on both servers, and read the state afterwards
fields, certificates            compare two responses
findings, allowed               a difference, and whether allowed.md lists it
vault_cli, commands             compare the CLI with Vault's
manual                          runs the shell examples of the last release's manual
ldap                            compares logins in generated histories of a directory
shrink, run                     reduce a finding to a few calls, and print the report
"""
