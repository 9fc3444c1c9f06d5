"""Fault injection against real servers and processes under load (`scripts/chaos`).

Outcomes are verified independently of Parsegate, from the simulator's counters and the documents' known text.
"""
