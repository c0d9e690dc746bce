"""Runs valgrind with the given arguments, so that a program that uses rustix works under it.

Since Linux 6.4, rustix finds the vDSO with `prctl(PR_GET_AUXV)`. Valgrind 3.19 unmaps the vDSO but passes this call to
the kernel, so the program crashes. A seccomp filter makes the call fail as on older kernels. Then rustix reads
`/proc/self/auxv`, which valgrind emulates.
"""

import ctypes
import errno
import os
import struct
import sys

SYS_PRCTL = {"x86_64": 157, "aarch64": 167}
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, PR_GET_AUXV = 22, 38, 0x41555856
SECCOMP_MODE_FILTER, SECCOMP_RET_ERRNO, SECCOMP_RET_ALLOW = 2, 0x50000, 0x7FFF0000
LOAD, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
# Offsets in `struct seccomp_data`.
NUMBER, FIRST_ARGUMENT = 0, 16


def prctl(*arguments: int) -> None:
    if ctypes.CDLL(None, use_errno=True).prctl(*map(ctypes.c_ulong, arguments)):
        sys.exit(f"cannot install a seccomp filter: {os.strerror(ctypes.get_errno())}")


def install_filter(sys_prctl: int) -> None:
    steps = [
        (LOAD, 0, 0, NUMBER),
        (JUMP_IF_EQUAL, 0, 3, sys_prctl),
        (LOAD, 0, 0, FIRST_ARGUMENT),
        (JUMP_IF_EQUAL, 0, 1, PR_GET_AUXV),
        (RETURN, 0, 0, SECCOMP_RET_ERRNO | errno.EINVAL),
        (RETURN, 0, 0, SECCOMP_RET_ALLOW),
    ]
    buffer = ctypes.create_string_buffer
    code = buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    program = buffer(struct.pack("HP", len(steps), ctypes.addressof(code)))
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
    prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, ctypes.addressof(program), 0, 0)


if __name__ == "__main__":
    if number := SYS_PRCTL.get(os.uname().machine):
        install_filter(number)
    os.execvp("valgrind", ["valgrind", *sys.argv[1:]])
