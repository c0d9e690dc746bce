"""Runs the shell examples of the last release's manual with a new binary. See README.md.

pages        reads the examples from git
shell        runs them in a sandbox
session.sh   is the shell in the sandbox, and starts the servers
states.sh    creates what each example expects
breaks       the examples that may fail, because the changelog has their upgrade step
"""
