//! Refuses, with seccomp, the system calls that reach beyond a plugin and that Landlock does not cover.

use std::collections::BTreeMap;

use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpArgLen,
    SeccompCmpOp::{self, Eq, MaskedEq, Ne},
    SeccompCondition, SeccompFilter, SeccompRule, apply_filter,
};

/// The refused system calls by number. A call is refused if one of its rules matches, or if it has
/// no rules.
type Rules = BTreeMap<i64, Vec<SeccompRule>>;

/// The bit that selects the x32 ABI on x86-64, in which each system call has a second number.
const X32: i64 = 0x4000_0000;
/// The refused calls `fchmodat2`, `setxattrat`, `removexattrat` and `file_setattr`. They have the
/// same numbers on all processors.
const NEWER: [i64; 4] = [452, 463, 466, 469];

const F_SETOWN_EX: i32 = 15;
const FIOSETOWN: i32 = 0x8901;
const SIOCSPGRP: i32 = 0x8902;

/// The requests of `ioctl` that runtimes use on pipes and sockets, and that change no device.
#[rustfmt::skip]
const HARMLESS_REQUESTS: [i32; 14] = [
    // TCGETS, TIOCOUTQ, TIOCGWINSZ, FIONREAD, FIONBIO, FIONCLEX, FIOCLEX
    0x5401, 0x5411, 0x5413, 0x541b, 0x5421, 0x5450, 0x5451,
    // SIOCGIF followed by NAME, CONF, FLAGS, ADDR, MTU, HWADDR, INDEX
    0x8910, 0x8912, 0x8913, 0x8915, 0x8921, 0x8927, 0x8933,
];

/// The calls that are refused with any arguments.
#[rustfmt::skip]
const REFUSED: &[i64] = &[
    // Other processes.
    libc::SYS_ptrace, libc::SYS_process_vm_readv, libc::SYS_process_vm_writev, libc::SYS_pidfd_getfd,
    libc::SYS_pidfd_send_signal, libc::SYS_tkill, libc::SYS_rt_sigqueueinfo, libc::SYS_rt_tgsigqueueinfo,
    libc::SYS_setpriority, libc::SYS_sched_setaffinity, libc::SYS_sched_setscheduler, libc::SYS_sched_setattr,
    libc::SYS_ioprio_set, libc::SYS_setpgid, libc::SYS_setsid,
    // What the processes of a user share.
    libc::SYS_keyctl, libc::SYS_add_key, libc::SYS_request_key, libc::SYS_shmget, libc::SYS_shmat,
    libc::SYS_shmctl, libc::SYS_semget, libc::SYS_semop, libc::SYS_semtimedop, libc::SYS_semctl,
    libc::SYS_msgget, libc::SYS_msgsnd, libc::SYS_msgrcv, libc::SYS_msgctl, libc::SYS_mq_open,
    // The attributes of files.
    libc::SYS_fchmod, libc::SYS_fchmodat, libc::SYS_fchown, libc::SYS_fchownat, libc::SYS_utimensat,
    libc::SYS_truncate, libc::SYS_setxattr, libc::SYS_lsetxattr, libc::SYS_fsetxattr,
    libc::SYS_removexattr, libc::SYS_lremovexattr, libc::SYS_fremovexattr,
    // Ways around the other rules, and large parts of the kernel.
    libc::SYS_io_uring_setup, libc::SYS_memfd_create, libc::SYS_unshare, libc::SYS_setns, libc::SYS_bpf,
    libc::SYS_perf_event_open, libc::SYS_userfaultfd,
];

/// The refused legacy calls, which newer processors do not have.
#[cfg(target_arch = "x86_64")]
#[rustfmt::skip]
const OLDER: &[i64] = &[
    libc::SYS_fork, libc::SYS_vfork, libc::SYS_chmod, libc::SYS_chown, libc::SYS_lchown, libc::SYS_utime,
    libc::SYS_utimes, libc::SYS_futimesat,
];
#[cfg(not(target_arch = "x86_64"))]
const OLDER: &[i64] = &[];

/// Restricts this process. `has_network` tells whether it may create sockets for TCP and UDP.
/// `filters_ioctl` limits `ioctl` to [`HARMLESS_REQUESTS`].
pub(super) fn restrict(has_network: bool, filters_ioctl: bool) -> Result<(), seccompiler::Error> {
    let mut rules = conditional_rules(has_network)?;
    if filters_ioctl {
        let other = rule(&HARMLESS_REQUESTS.map(|request| (1, Ne, request)))?;
        rules.insert(libc::SYS_ioctl, vec![other]);
    }
    rules.extend(REFUSED.iter().chain(OLDER).chain(&NEWER).map(|call| (*call, Vec::new())));
    // A filter cannot read the flags of these calls. After `ENOSYS`, programs use `clone` and
    // `openat`.
    refuse(
        [libc::SYS_clone3, libc::SYS_openat2].map(|call| (call, Vec::new())).into(),
        libc::ENOSYS,
    )?;
    refuse(rules, libc::EPERM)
}

/// Installs a filter that makes the matching calls fail with `errno`, and allows all others.
fn refuse(mut rules: Rules, errno: i32) -> Result<(), seccompiler::Error> {
    if cfg!(target_arch = "x86_64") {
        // The x32 numbers must not evade the rules. That ABI has its own versions of some calls at
        // 512 to 547, which are all refused.
        let second: Vec<i64> = rules.keys().copied().chain(512..548).collect();
        rules.extend(second.into_iter().map(|call| (call | X32, Vec::new())));
    }

    let action = SeccompAction::Errno(errno.unsigned_abs());
    let processor = std::env::consts::ARCH;
    let filter = SeccompFilter::new(rules, SeccompAction::Allow, action, processor.try_into()?)?;
    apply_filter(&BpfProgram::try_from(filter)?)
}

/// Returns a rule that matches if all conditions hold. A condition has the index of an argument, an
/// operator and a value.
fn rule(conditions: &[(u8, SeccompCmpOp, i32)]) -> Result<SeccompRule, BackendError> {
    let condition = |(argument, operator, value): &(u8, SeccompCmpOp, i32)| {
        let value = value.cast_unsigned().into();
        SeccompCondition::new(*argument, SeccompCmpArgLen::Dword, operator.clone(), value)
    };
    SeccompRule::new(conditions.iter().map(condition).collect::<Result<_, _>>()?)
}

/// Returns rules that match if the argument with this index has one of the values.
fn one_of(argument: u8, values: &[i32]) -> Result<Vec<SeccompRule>, BackendError> {
    values.iter().map(|value| rule(&[(argument, Eq, *value)])).collect()
}

/// Returns the rules against two kinds of `open` that Landlock misses. `argument` is the index of
/// the flags, whose lowest two bits are the access mode.
///
/// `O_RDONLY | O_TRUNC` truncates a file, which Landlock checks only from Linux 6.2 on. The access
/// mode 3 opens a file for `ioctl`, which Landlock never checks.
fn unchecked_opens(argument: u8) -> Result<Vec<SeccompRule>, BackendError> {
    let mask = MaskedEq((0b11 | libc::O_TRUNC).cast_unsigned().into());
    Ok(vec![
        rule(&[(argument, mask, libc::O_RDONLY | libc::O_TRUNC)])?,
        rule(&[(argument, MaskedEq(0b11), 0b11)])?,
    ])
}

/// Returns the rules for the calls that are refused only with certain arguments.
fn conditional_rules(has_network: bool) -> Result<Rules, BackendError> {
    let own_pid = std::process::id().cast_signed();
    let has_flag =
        |argument, flag: i32| rule(&[(argument, MaskedEq(flag.cast_unsigned().into()), flag)]);
    let no_thread = (0, MaskedEq(libc::CLONE_THREAD.cast_unsigned().into()), 0);

    Ok(Rules::from([
        // A plugin may create threads, but no processes, and may signal only itself.
        (libc::SYS_clone, vec![rule(&[no_thread])?]),
        (libc::SYS_kill, vec![rule(&[(0, Ne, own_pid)])?]),
        (libc::SYS_tgkill, vec![rule(&[(0, Ne, own_pid)])?]),
        // The process ID 0 means the caller, so a plugin can change only its own limits.
        (libc::SYS_prlimit64, vec![rule(&[(0, Ne, 0)])?]),
        // A plugin must not cancel the signal that kills it when its supervisor ends.
        (libc::SYS_prctl, one_of(0, &[libc::PR_SET_PDEATHSIG, libc::PR_SET_DUMPABLE])?),
        // The owner of a file descriptor gets signals.
        (libc::SYS_fcntl, one_of(1, &[libc::F_SETOWN, F_SETOWN_EX])?),
        (libc::SYS_ioctl, one_of(1, &[FIOSETOWN, SIOCSPGRP])?),
        (libc::SYS_openat, unchecked_opens(2)?),
        #[cfg(target_arch = "x86_64")]
        (libc::SYS_open, unchecked_opens(1)?),
        // With this flag, sending opens a connection that Landlock may not check.
        (libc::SYS_sendto, vec![has_flag(3, libc::MSG_FASTOPEN)?]),
        (libc::SYS_sendmsg, vec![has_flag(2, libc::MSG_FASTOPEN)?]),
        (libc::SYS_sendmmsg, vec![has_flag(3, libc::MSG_FASTOPEN)?]),
        (libc::SYS_socket, sockets(has_network)?),
    ]))
}

/// Returns the rules against all sockets except those of Unix, and for a network TCP and UDP.
fn sockets(has_network: bool) -> Result<Vec<SeccompRule>, BackendError> {
    let mut others = vec![(0, Ne, libc::AF_UNIX)];
    let mut rules = Vec::new();
    for family in [libc::AF_INET, libc::AF_INET6].into_iter().filter(|_| has_network) {
        others.push((0, Ne, family));
        let protocols = [0, libc::IPPROTO_TCP, libc::IPPROTO_UDP].map(|protocol| (2, Ne, protocol));
        rules.push(rule(&[&[(0, Eq, family)], &protocols[..]].concat())?);
        // For the socket types after `SOCK_DGRAM`, the default protocol 0 is neither TCP nor UDP.
        // The mask removes the flags from the type.
        for kind in libc::SOCK_DGRAM + 1..=libc::SOCK_SEQPACKET + 1 {
            rules.push(rule(&[(0, Eq, family), (1, MaskedEq(0xf), kind)])?);
        }
    }
    rules.push(rule(&others)?);
    Ok(rules)
}
