# SPDX-License-Identifier: Apache-2.0
"""Ugly packets against every boundary.

    packets    what is sent: each kind of packet, built with scapy
    judge      who may reach whom
    siege      sends the packets from each attacker, and captures at each target
    town       a cluster with two applications, and the attackers around it
"""
