"""Takes away what macOS lacks, in every Python process that has this folder on its ``PYTHONPATH``."""

import ctypes
import errno
import os
import resource
import select
import signal
import socket
import sys
import time

LINUX_ONLY = {
    os: "sched_getaffinity sched_setaffinity sched_getscheduler memfd_create pidfd_open eventfd pipe2 preadv fdatasync "
    "posix_fadvise posix_fallocate copy_file_range splice getxattr setxattr listxattr waitid O_PATH O_TMPFILE",
    time: "CLOCK_BOOTTIME",
    resource: "prlimit RUSAGE_THREAD",
    select: "epoll POLLRDHUP",
    signal: "pidfd_send_signal sigtimedwait sigwaitinfo",
    socket: "SOCK_CLOEXEC SOCK_NONBLOCK SO_PEERCRED MSG_CMSG_CLOEXEC TCP_KEEPIDLE TCP_USER_TIMEOUT",
}
_readlink = os.readlink
_setrlimit = resource.setrlimit
_find_function = ctypes.CDLL.__getitem__


def _hide_proc(path):
    if not isinstance(path, int) and os.fsdecode(path).startswith("/proc/"):
        raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), path)


def _audit(event, arguments):
    if event == "open":
        _hide_proc(arguments[0])


def readlink(path, **options):
    _hide_proc(path)
    return _readlink(path, **options)


def setrlimit(kind, limits):
    if kind != resource.RLIMIT_AS:
        _setrlimit(kind, limits)


def find_function(library, name):
    if name == "prctl":
        raise AttributeError(name)
    return _find_function(library, name)


for module, names in LINUX_ONLY.items():
    for name in names.split():
        vars(module).pop(name, None)
os.process_cpu_count = os.cpu_count  # as on macOS. On Linux, Python uses sched_getaffinity for it.
sys.addaudithook(_audit)
os.readlink = readlink
resource.setrlimit = setrlimit
ctypes.CDLL.__getitem__ = find_function
