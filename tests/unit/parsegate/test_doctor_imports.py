"""`doctor` starts quickly, because it does not load the workers' code."""

import subprocess
import sys


def test_doctor_loads_no_actor():
    code = "import sys, parsegate.doctor.checks; print('actors' in sys.modules)"
    assert subprocess.check_output([sys.executable, "-c", code], text=True) == "False\n"
