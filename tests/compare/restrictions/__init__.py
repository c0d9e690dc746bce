"""A property test of access control. See README.md.

model       what a token may do
world       the part of a server that one history owns, and the generator of its policies
history     the random steps of one history
omissions   writes that leave out restrictions
"""
