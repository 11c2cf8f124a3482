# SPDX-License-Identifier: Apache-2.0
"""Chooses the tests of a run, and reads what their marks ask for."""

import pytest

from wefttest.context import release_build
from wefttest.runner import suites

DEFAULT_LIMIT_S = 300


def tier(config):
    options = config.option
    return next((name for name in ("search", "release", "ci") if getattr(options, name)), "gate")


def has_mark(item, *names):
    return any(item.get_closest_marker(name) for name in names)


def mark_value(item, name, default):
    mark = item.get_closest_marker(name)
    return mark.args[0] if mark else default


def time_limit_s(item):
    return mark_value(item, "time_limit", DEFAULT_LIMIT_S)


def cores(item):
    available = item.config.option.cores
    if has_mark(item, "exclusive"):
        return available
    return min(mark_value(item, "cores", 1), available)


def build_for(item):
    """The directory of the programs that this test runs."""
    if has_mark(item, "unsanitized"):
        return release_build()
    if item.config.option.coverage:
        return release_build() + "-coverage"
    run = tier(item.config)
    by_mark = run != "gate" and has_mark(item, "sanitized")
    by_suite = (run == "release" and suites.of(item.path) in suites.SANITIZED_IN_RELEASE and
                not has_mark(item, "kernel", "guest"))  # an emulated sanitizer is too slow
    return release_build() + ("-sanitized" if by_mark or by_suite else "")


def is_in_tier(item, run):
    if run == "gate":
        return not has_mark(item, "ci", "slow", "search")
    if run == "ci":
        return has_mark(item, "ci", "sanitized") and not has_mark(item, "slow", "search")
    if run == "search":
        return mark_value(item, "search", None) == item.config.option.search
    return not has_mark(item, "search")


def shared_parameters(item):
    """The variant of a story that a test belongs to: the parameters of its fixtures, as opposed
    to those that a mark gives to this test alone."""
    if not hasattr(item, "callspec"):
        return {}
    own = set()
    for names in (mark.args[0] for mark in item.iter_markers("parametrize")):
        own.update(names.replace(",", " ").split() if isinstance(names, str) else names)
    return {name: value for name, value in item.callspec.params.items() if name not in own}


def is_same_story(one, other):
    return one.parent is other.parent and shared_parameters(one) == shared_parameters(other)


class Selection:
    def __init__(self, config):
        self.config = config
        self.siblings = {}  # for each file and class, all of its tests in their order

    @pytest.hookimpl(hookwrapper=True, trylast=True)
    def pytest_make_collect_report(self, collector):
        """Sees the tests before --last-failed removes some."""
        found = (yield).get_result().result
        self.siblings[collector] = [one for one in found if isinstance(one, pytest.Item)]

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_collection_modifyitems(self, items):
        """Runs after -k, -m and --last-failed have made their choice."""
        yield
        options = self.config.option
        chosen = [item for item in items if is_in_tier(item, tier(self.config))]
        # Tests of another level run if they have failed, or if the user asks for no others and
        # names no level. In a guest, the host has already chosen.
        repeats_failures = options.lf and self.config.cache.get("cache/lastfailed", None)
        names_level = options.release or options.search
        if not (chosen or names_level) or repeats_failures or options.report_lines:
            chosen = items
        chosen = self.with_earlier_steps(chosen)
        kept = set(chosen)
        self.config.hook.pytest_deselected(items=[item for item in items if item not in kept])
        items[:] = chosen

    def with_earlier_steps(self, items):
        found = {}
        for item in items:
            if has_mark(item, "story"):
                steps = self.siblings[item.parent]
                earlier = steps[:[step.nodeid for step in steps].index(item.nodeid)]
                for step in earlier:
                    if is_same_story(step, item) and self.is_needed_by(step, item):
                        found.setdefault(step.nodeid, step)
            found.setdefault(item.nodeid, item)
        return list(found.values())

    def is_needed_by(self, step, later):
        """A slow step in the middle of a story is optional for the faster steps after it."""
        run = tier(self.config)
        if run == "search" or not is_in_tier(later, run):
            return True
        return is_in_tier(step, run) or is_in_tier(step, "gate")
