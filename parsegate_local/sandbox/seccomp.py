"""Restricts system calls with seccomp (https://docs.kernel.org/userspace-api/seccomp_filter.html).

Only the calls that parsing needs are allowed. So there is no way to the network, to another process, or to the mode,
owner, times and attributes of a file, which Landlock does not protect.
"""

import ctypes
import errno
import fcntl
import os
import socket
import struct
import sys
import termios
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

ARCHITECTURES: Final = {"x86_64": 0xC000003E, "aarch64": 0xC00000B7}
"""With their ids in linux/audit.h."""
_ALLOWED: Final = (
    # Open files and the socket to the parent
    "read:0:63 write:1:64 readv:19:65 writev:20:66 pread64:17:67 pwrite64:18:68 preadv:295:69 lseek:8:62 close:3:57 "
    "close_range:436:436 dup:32:23 dup2:33: dup3:292:24 pipe:22: pipe2:293:59 sendfile:40:71 ftruncate:77:46 "
    "fadvise64:221:223 fcntl:72:25 ioctl:16:29 recvfrom:45:207 recvmsg:47:212 sendto:44:206 socketpair:53:199 "
    # Paths. Landlock decides which can be opened or changed
    "open:2: openat:257:56 getdents64:217:61 getcwd:79:17 stat:4: lstat:6: fstat:5:80 newfstatat:262:79 statx:332:291 "
    "statfs:137:43 fstatfs:138:44 access:21: faccessat:269:48 faccessat2:439:439 readlink:89: readlinkat:267:78 "
    "mkdir:83: mkdirat:258:34 rmdir:84: unlink:87: unlinkat:263:35 symlink:88: symlinkat:266:36 "
    # Memory
    "brk:12:214 mmap:9:222 munmap:11:215 mremap:25:216 mprotect:10:226 madvise:28:233 membarrier:324:283 "
    "memfd_create:319:279 "
    # Threads and programs
    "clone:56:220 fork:57: vfork:58: execve:59:221 exit:60:93 exit_group:231:94 wait4:61:260 waitid:247:95 "
    "futex:202:98 rseq:334:293 set_tid_address:218:96 set_robust_list:273:99 arch_prctl:158: prctl:157:167 "
    "sched_yield:24:124 prlimit64:302:261 getrlimit:97:163 setrlimit:160:164 "
    # Signals
    "rt_sigaction:13:134 rt_sigprocmask:14:135 rt_sigreturn:15:139 rt_sigsuspend:130:133 sigaltstack:131:132 "
    "restart_syscall:219:128 setitimer:38:103 kill:62:129 tgkill:234:131 "
    # Waiting
    "poll:7: ppoll:271:73 select:23: pselect6:270:72 epoll_create1:291:20 epoll_ctl:233:21 epoll_wait:232: "
    "epoll_pwait:281:22 eventfd2:290:19 nanosleep:35:101 clock_nanosleep:230:115 "
    # Questions
    "getpid:39:172 getppid:110:173 gettid:186:178 getpgrp:111: getuid:102:174 geteuid:107:175 getgid:104:176 "
    "getegid:108:177 getrusage:98:165 times:100:153 sched_getaffinity:204:123 getcpu:309:168 sysinfo:99:179 "
    "uname:63:160 getrandom:318:278 clock_gettime:228:113 clock_getres:229:114 gettimeofday:96:169 time:201: "
)
"""Each call's name, and its number on each of `ARCHITECTURES` that has it."""
_FIRST_RECENT_CALL: Final = 424
"""Calls from Linux 5.1 on, and those of x32, are reported as missing, so that libc falls back to an older one."""

_NEW_NAMESPACE_OR_SIBLING: Final = 0x7E028000
_SOCKET_TYPE_BITS: Final = 0xF
_PR_SET_NAME: Final = 15
_PR_SET_SECCOMP: Final = 22
_SECCOMP_MODE_FILTER: Final = 2

_LOAD: Final = 0x20
_AND: Final = 0x54
_JUMP_IF_EQUAL: Final = 0x15
_JUMP_IF_AT_LEAST: Final = 0x35
_RETURN: Final = 0x06
_ALLOW: Final = 0x7FFF0000
_FAIL_WITH: Final = 0x00050000
_ALL_BITS: Final = 0xFFFFFFFF
_NUMBER_AT: Final = 0
_ARCHITECTURE_AT: Final = 4
_ARGUMENTS_AT: Final = 16


class Instruction(NamedTuple):
    """One step of a BPF program. A jump skips `if_true` or `if_false` steps."""

    code: int
    value: int
    if_true: int = 0
    if_false: int = 0


class _Condition(NamedTuple):
    """The bits of an argument that are in `mask` must be one of `values`."""

    argument: int
    values: Sequence[int]
    mask: int = _ALL_BITS


_REFUSE: Final = Instruction(_RETURN, _FAIL_WITH | errno.EPERM)


def restrict(libc: ctypes.CDLL) -> None:
    """Deny this thread, and all that it starts, every other system call.

    Raises:
        OSError: the kernel has no seccomp, or the processor is not supported.
    """
    machine = os.uname().machine
    if machine not in ARCHITECTURES or sys.maxsize < 2**32:
        raise OSError(errno.ENOSYS, "only 64-bit x86 and Arm are supported")
    steps = build_filter(machine, os.getpid())
    code = b"".join(struct.pack("=HBBI", step.code, step.if_true, step.if_false, step.value) for step in steps)
    buffer = ctypes.create_string_buffer(code)
    program = struct.pack("HP", len(steps), ctypes.addressof(buffer))
    if libc.prctl(_PR_SET_SECCOMP, ctypes.c_ulong(_SECCOMP_MODE_FILTER), program):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def allowed_calls(machine: str) -> dict[str, int]:
    """Return the number of each allowed call on one of `ARCHITECTURES`."""
    column = list(ARCHITECTURES).index(machine)
    entries = (entry.split(":") for entry in _ALLOWED.split())
    return {name: int(numbers[column]) for name, *numbers in entries if numbers[column]}


def build_filter(machine: str, pid: int) -> list[Instruction]:
    """Return the program for the leader of a process group."""
    steps = [
        Instruction(_LOAD, _ARCHITECTURE_AT),
        Instruction(_JUMP_IF_EQUAL, ARCHITECTURES[machine], if_true=1),
        _REFUSE,
        Instruction(_LOAD, _NUMBER_AT),
    ]
    conditions = _conditions(pid)
    for name, number in allowed_calls(machine).items():
        checks = [step for condition in conditions.get(name, ()) for step in _check(condition)]
        steps += [Instruction(_JUMP_IF_EQUAL, number, if_false=len(checks) + 1), *checks, Instruction(_RETURN, _ALLOW)]
    return [
        *steps,
        Instruction(_JUMP_IF_AT_LEAST, _FIRST_RECENT_CALL, if_true=1),
        _REFUSE,
        Instruction(_RETURN, _FAIL_WITH | errno.ENOSYS),
    ]


def _conditions(pid: int) -> Mapping[str, Sequence[_Condition]]:
    # Before Linux 6.2, Landlock does not notice when a file is truncated without being opened for writing.
    modes = (os.O_RDONLY, os.O_WRONLY, os.O_RDWR, os.O_WRONLY | os.O_TRUNC, os.O_RDWR | os.O_TRUNC)
    mode_bits = os.O_ACCMODE | os.O_TRUNC
    # Other commands lock a file, change its flags, or have signals sent to another process.
    file_commands = (fcntl.F_DUPFD, fcntl.F_DUPFD_CLOEXEC, fcntl.F_GETFD, fcntl.F_SETFD, fcntl.F_GETFL, fcntl.F_SETFL)
    return {
        "open": [_Condition(1, modes, mode_bits)],
        "openat": [_Condition(2, modes, mode_bits)],
        "fcntl": [_Condition(1, file_commands)],
        "ioctl": [_Condition(1, (termios.FIOCLEX, termios.FIONCLEX, termios.FIONBIO, termios.FIONREAD))],
        # liteparse needs a pair. Unlike datagram sockets, these reach only each other.
        "socketpair": [_Condition(0, [socket.AF_UNIX]), _Condition(1, [socket.SOCK_STREAM], _SOCKET_TYPE_BITS)],
        "clone": [_Condition(0, [0], _NEW_NAMESPACE_OR_SIBLING)],
        "prctl": [_Condition(0, [_PR_SET_NAME])],
        "prlimit64": [_Condition(0, [0])],
        "kill": [_Condition(0, (0, pid, -pid))],
        "tgkill": [_Condition(0, [pid])],
    }


def _check(condition: _Condition) -> list[Instruction]:
    """Refuse the call unless the condition holds. The kernel uses only the lower 32 bits of these arguments."""
    steps = [Instruction(_LOAD, _ARGUMENTS_AT + 8 * condition.argument), Instruction(_AND, condition.mask)]
    for index, value in enumerate(condition.values):
        steps.append(Instruction(_JUMP_IF_EQUAL, value & _ALL_BITS, if_true=len(condition.values) - index))
    return [*steps, _REFUSE]
