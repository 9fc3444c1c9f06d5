"""The filter of system calls, run in an interpreter, so that every architecture is tested on any machine."""

import errno
import os
import struct

import pytest

from parsegate_local.sandbox.seccomp import ARCHITECTURES, allowed_calls, build_filter

PID = 4321
I386 = 0x40000003
X32 = 0x40000000
SOCKET = {"x86_64": 41, "aarch64": 198}
IO_URING_SETUP = 425
CLONE_NEWUSER = 0x10000000

pytestmark = pytest.mark.parametrize("machine", ARCHITECTURES)


def error_of(machine, number, *arguments, architecture=None):
    """Return the error number with which the filter answers a call, or 0 if it allows it."""
    padded = [*arguments, *[0] * (6 - len(arguments))]
    call = struct.pack("<IIQ6q", number, architecture or ARCHITECTURES[machine], 0, *padded)
    steps = build_filter(machine, PID)
    position = value = 0
    while True:
        step = steps[position]
        position += 1
        match step.code:
            case 0x20:
                (value,) = struct.unpack_from("<I", call, step.value)
            case 0x54:
                value &= step.value
            case 0x15:
                position += step.if_true if value == step.value else step.if_false
            case 0x35:
                position += step.if_true if value >= step.value else step.if_false
            case _:
                return step.value & 0xFFFF


def test_a_call_that_is_not_listed_is_refused(machine):
    allowed = set(allowed_calls(machine).values())
    assert SOCKET[machine] not in allowed
    assert all(error_of(machine, number) for number in range(600) if number not in allowed)
    assert error_of(machine, IO_URING_SETUP) == errno.ENOSYS


def test_the_calls_of_another_architecture_are_refused(machine):
    read = allowed_calls(machine)["read"]
    assert not error_of(machine, read)
    assert error_of(machine, read, architecture=I386)
    assert error_of(machine, read | X32)


@pytest.mark.parametrize(
    ("name", "allowed", "refused"),
    [
        ("kill", [-PID], [-1]),
        ("tgkill", [PID], [PID + 1]),
        ("clone", [17], [CLONE_NEWUSER]),
        ("openat", [0, 0, os.O_WRONLY | os.O_TRUNC | os.O_CLOEXEC], [0, 0, os.O_RDONLY | os.O_TRUNC]),
    ],
)
def test_arguments_decide(machine, name, allowed, refused):
    number = allowed_calls(machine)[name]
    assert (error_of(machine, number, *allowed), error_of(machine, number, *refused)) == (0, errno.EPERM)
