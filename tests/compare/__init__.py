"""Sends the same generated requests to Strongroom and to Vault, and compares the results. See README.md.

sandbox, servers, connection    run both servers without a network, and talk to them
catalog, hints, keys            the endpoints, and valid values for their fields
sequences, spellings, policies  generate calls
lifecycles                      the steps from issuing a credential to using it after its revocation
pair, session, results          run calls on both servers, and read the state afterwards
fields, certificates            compare two responses
findings, allowed               a difference, and whether allowed.md lists it
releases, examples, providers   further checks if the peer is an earlier release; see releases.md
cli                             compares the shell examples of an earlier release
ldap                            compares logins in generated histories of a directory
shrink, run                     reduce a finding to a few calls, and print the report
"""
