# SPDX-License-Identifier: Apache-2.0
"""Draws one change to a host: a sysctl, a firewall rule, an ip rule, a route or a tc filter. The
grammar knows what an administrator sees on the host, and nothing of how Weft works or fails.

A change is a shell command with the scene's names in braces, so it can be repeated in another
cluster, whose addresses and devices differ."""

import dataclasses

DEVICES = ("eth0", "eth1", "eth2", "lo", "weft-vx", "{veth}", "{other_veth}", "{last_veth}")
NETWORKS = ("{range}", "{app}", "{db}", "{web}", "{api}", "{cache}", "{home_block}",
            "{cloud_block}", "{home}", "{cloud}", "{outside}", "{nas}", "{lan}", "10.0.0.0/8",
            "192.168.0.0/16", "169.254.0.0/16", "128.0.0.0/1")
HOSTS = ("{app}", "{api}", "{home}", "{cloud}", "{outside}", "{nas}", "127.0.0.1", "203.0.113.9")
PORTS = (22, 53, 53, 80, 80, 443, 445, 785, 5432, 6785, 6787, 8080, "1-1023", "32768-60999")
MARKS = ("0x1", "0x80000", "0x4000", "0xca6c", "0x7f000000", "0xffffffff")
PRIORITIES = (-500, -400, -300, -150, -100, -50, 0, 50, 100, 300, 2000)
HOOKS = ("prerouting", "input", "forward", "output", "postrouting")
# This one switches the whole kernel, and cannot be switched back.
UNTOUCHED = {"nf_hooks_lwtunnel"}


@dataclasses.dataclass(frozen=True)
class Change:
    do: str
    undo: str


def draw_sysctl(dice, sysctls):
    """Each name is as likely as any other, however many devices have it."""
    by_name = {}
    for path in sorted(sysctls):
        by_name.setdefault(path.rpartition("/")[2], []).append(path)
    path = dice.choice(by_name[dice.choice(sorted(by_name.keys() - UNTOUCHED))])
    values = [value for value in (0, 0, 1, 1, 2, 3, 255, 65535) if value != sysctls[path]]
    return Change(f"echo {dice.choice(values)} >/proc/sys/{path}",
                  f"echo {sysctls[path]} >/proc/sys/{path}")


def draw_match(dice, hook):
    def device():
        return f'"{dice.choice((*DEVICES, "wf*", "eth*"))}"'
    unless = dice.choice(("", "", "", "!= "))
    protocol = dice.choice(("tcp", "udp"))
    return dice.choice((
        *[f"iifname {unless}{device()}"] * 2 * (hook != "output"),
        *[f"oifname {unless}{device()}"] * 2 * (hook in HOOKS[2:]),
        f"ip saddr {unless}{dice.choice(NETWORKS)}", f"ip daddr {unless}{dice.choice(NETWORKS)}",
        f"meta l4proto {protocol}", f"{protocol} dport {unless}{dice.choice(PORTS)}",
        f"{protocol} sport {dice.choice(PORTS)}",
        f"ct state {dice.choice(('new', 'established', 'untracked', 'invalid'))}",
        f"ct status {dice.choice(('snat', 'dnat'))}",
        f"tcp flags {dice.choice(('syn / syn,ack', 'syn,ack / syn,ack', 'psh'))}",
        f"meta length {dice.choice(('> 1000', '> 100', '< 100'))}",
        f"meta mark {dice.choice(('0', '!= 0'))}", f"ip ttl {dice.choice(('< 64', '64'))}"))


def draw_rule(dice, _):
    hook, priority = dice.choice(HOOKS), dice.choice(PRIORITIES)
    matches = " ".join(draw_match(dice, hook) for _ in range(dice.choice((0, 1, 1, 1, 2, 2))))
    host = dice.choice(HOSTS)
    translations = ((f"dnat to {host}", "redirect") if hook in ("prerouting", "output") else
                    (f"snat to {host}", "masquerade"))
    kind, action = dice.choice((
        ("filter", "drop"), ("filter", "drop"),
        ("filter", dice.choice(("reject", "reject", "reject with tcp reset"))),
        ("route" if hook == "output" else "filter",
         f"{dice.choice(('meta', 'meta', 'ct'))} mark set {dice.choice(MARKS)}"),
        ("nat", dice.choice(translations)), ("filter", "notrack")))
    return Change(f"nft 'table ip other {{{{ chain c {{{{ type {kind} hook {hook} priority "
                  f"{priority}; {matches} {action}; }}}}; }}}}'", "nft delete table ip other")


def draw_way(dice):
    """Returns the words before and after a route's prefix."""
    return dice.choice((("blackhole", ""), ("unreachable", ""), ("prohibit", ""),
                        ("local", "dev lo"), ("", "via 10.0.2.2 dev eth1"),
                        ("", f"dev {dice.choice(DEVICES)}")))


def draw_ip_rule(dice, _):
    selectors = (f"from {dice.choice(NETWORKS)}", f"to {dice.choice(NETWORKS)}",
                 f"iif {dice.choice(DEVICES)}", f"fwmark {dice.choice(MARKS)}",
                 f"ipproto {dice.choice(('tcp', 'udp'))} dport {dice.choice(PORTS)}")
    rule = " ".join((f"pref {dice.choice((1, 50, 1000, 5270, 20000, 32765))}",
                     dice.choice(("", "", "", "not")),
                     *dice.sample(selectors, dice.choice((0, 1, 1, 2))),
                     dice.choice(("blackhole", "unreachable", "prohibit", "lookup main",
                                  "lookup 52", "lookup 52"))))
    kind, way = draw_way(dice)
    table = f"ip route replace {kind} default {way} table 52 && " if "lookup 52" in rule else ""
    return Change(f"{table}ip rule add {rule}", f"ip rule del {rule}")


def draw_route(dice, _):
    kind, way = draw_way(dice)
    route = (f"{kind} {dice.choice((*NETWORKS, 'default'))} {way} "
             f"table {dice.choice(('main', 'main', 'main', 'local', '6785'))}")
    return Change(f"ip route prepend {route}", f"ip route del {route}")


def draw_filter(dice, _):
    device, side = dice.choice(DEVICES), dice.choice(("ingress", "egress"))
    port = dice.choice([port for port in PORTS if isinstance(port, int)])
    match = dice.choice(("u32 0 0", f"ip src {dice.choice(NETWORKS)}",
                         f"ip dst {dice.choice(NETWORKS)}",
                         f"ip protocol {dice.choice((6, 17))} 0xff",
                         f"ip {dice.choice(('sport', 'dport'))} {port} 0xffff"))
    action = dice.choice(("drop", f"mirred egress redirect dev {dice.choice(('lo', 'eth1'))}"))
    place = f"dev {device} {side} pref {dice.choice((2, 100, 49152, 65000))} protocol ip"
    return Change(f"tc qdisc add dev {device} clsact 2>/dev/null; "
                  f"tc filter add {place} u32 match {match} action {action}",
                  f"tc filter del {place}")


def draw(dice, sysctls):
    """`sysctls` has the values of the host's numeric ones. The kernel may refuse the result."""
    kind = dice.choice((draw_sysctl, draw_sysctl, draw_rule, draw_rule, draw_rule, draw_ip_rule,
                        draw_route, draw_filter))
    change = kind(dice, sysctls)
    return Change(" ".join(change.do.split()), " ".join(change.undo.split()))
