"""The plan that the test harnesses configure.

Tests state budgets and costs at its $1.25 per 1,000 credits. To test the default plan, set `DEFAULT_PLAN` on top.
"""

PRO_PLAN = {"PARSEGATE_PLAN": "pro"}
DEFAULT_PLAN = {"PARSEGATE_PLAN": ""}
