"""Decides for which files a choice of local mode lasts, and records its beginning and its end.

A choice is for a content, and for the path at which that was found, so that it covers the file's later versions. The
server knows contents, an output folder's log knows both, and so does the home directory's, for all other runs.

Only a run on the user's own installation writes to the home directory's main log, which binds every run. Any other
token may be another tenant's, whose choices must not bind this user's other work, so each has a log of its own.

A content is chosen if the server says so, or if the latest fact in the logs does and the server has neither a whole
paid result nor a later end. A path passes its choice to each new content, until one of these ends it:

1. A run with ``--upload-local`` or ``--mode real`` has the path as an input, and writes that to its logs.
2. Such a run used other logs, or another mount point. The server then has an end for the file's name and content.
3. Such a run has ended the choice for the path's last content, and the path no longer exists.
4. That content was bought in another way, such as a redo.

A clock may have been fast, so a new fact gets a time that is later than the fact which it replaces.
"""

import hashlib
import os
import time
from collections.abc import Callable, Collection, Container, Iterable, Mapping
from operator import attrgetter
from typing import Final

from domain.job.known_files import KnownFiles
from domain.settings import Mode
from parsegate.cli.local_memory.files import File
from parsegate.cli.local_memory.home import HomeLog
from parsegate.cli.local_memory.log import Fact, LocalLog, path_key
from parsegate.cli.local_memory.server_choices import ServerChoices
from parsegate.cli.local_mode import CommandMode

_NONE: Final = Fact(is_on=False, time_ns=0)
_UNDATED: Final = Fact(is_on=True, time_ns=0)


class Choices:
    """The choices that one command finds, makes and ends. A dry run changes nothing.

    A command calls `find`, then `remember`, and after its work `end`. An output folder adds the paths that only it
    knows to be chosen, with `record_paths` and `record_earlier_paths`.

    Args:
        record: the output folder's log.
        token_log: that of the command's token, or None if the command uses the user's own installation.
        is_trial: the server's results are simulated, so they end a choice only for that trial.
        find_paid: returns the contents of which the output folder has a paid result. It is called often.

    Attributes:
        chosen: the contents that `find` found chosen, each with the time of that choice.
        recorded: the last content of each path that the output folder keeps local.
    """

    def __init__(
        self,
        server: ServerChoices,
        home: HomeLog,
        record: LocalLog | None = None,
        *,
        token_log: HomeLog | None = None,
        is_trial: bool = False,
        dry_run: bool = False,
        find_paid: Callable[[], Container[str]] = frozenset,
    ) -> None:
        self.server = server
        self.chosen: dict[str, int] = {}
        stored = {} if record is None else record.chosen_paths()
        self.recorded = {path: fact.content for path, fact in stored.items()}
        self._home_logs = [log for log in (home, token_log) if log is not None]
        self._logs = [log for log in (record, home, token_log) if log is not None]
        self._home = None if dry_run else token_log or home
        self._record = None if dry_run else record
        self._is_own = token_log is None
        self._is_trial = is_trial
        self._dry_run = dry_run
        self._find_paid = find_paid
        self._start_ns = time.time_ns()
        self._facts: dict[str, Fact] = {}
        self._read_keys: set[str] = set()
        self._lasting_paths: dict[str, Fact] = {}

    @property
    def has_failed_at_home(self) -> bool:
        """Whether the home directory lacks a choice, because it could not be written."""
        return self._home is not None and self._home.has_failed_to_write

    def find(self, files: Collection[File], other_contents: Collection[str] = ()) -> KnownFiles:
        """Return the tags and the choices of the files, and of other contents, such as their earlier versions."""
        contents = {file.content for file in files}.union(other_contents)
        self.server.search(contents, {file.url: file.content for file in files if file.url is not None})
        self._read(contents)
        self._find_contents(contents)
        current = {path: file.content for file in files for path in file.paths}
        self.follow_paths(current.keys(), current)
        return KnownFiles(self.server.tagged, set(self.chosen))

    def has_ended(self, content: str) -> bool:
        """Whether a command has ended the choice for one of the contents that `find` was given."""
        return content not in self.chosen and self._end_of(content) is not None

    def is_restricted_since(self, file: File) -> bool:
        """Whether another command has tagged or chosen a file since `find` was given it. This is thread-safe."""
        now = ServerChoices(self.server.client)
        now.search([file.content], {} if file.url is None else {file.url: file.content})
        if now.tagged or now.chosen_ns.get(file.content, 0) > self.server.chosen_ns.get(file.content, 0):
            return True
        keys = [file.content, *map(path_key, file.paths)]
        facts = (pair for log in self._home_logs for pair in log.facts(keys).items())
        return any(fact.is_on and fact.time_ns > self._facts.get(key, _NONE).time_ns for key, fact in facts)

    def follow_paths(self, paths: Collection[str], current: Mapping[str, str]) -> None:
        """Extend the choice of each path to its current content, and write down those that have ended.

        Args:
            current: the content that some of the paths have now. The others have gone.
        """
        keys = {path: path_key(path) for path in paths}
        self._read(keys.values())
        facts = {path: fact for path, key in keys.items() if (fact := self._facts.get(key, _NONE)).is_on}
        doubts = {path: fact for path, fact in facts.items() if not self._is_unchanged(fact.content, current, path)}
        self._ask_about(doubts, current)
        changes = {}
        for path, fact in facts.items():
            if self._was_bought(fact) or (path in doubts and self._was_ended(path, fact, current)):
                changes[keys[path]] = Fact(False, fact.time_ns)
                continue
            if self._is_trial and fact.content in self.server.bought and self._end_of(fact.content) is None:
                self.recorded.pop(path, None)  # The trial goes on as after a purchase, but the logs keep the choice.
                continue
            self._lasting_paths[path] = fact
            content = current.get(path) if path in doubts else None
            if content and not self._is_paid(content) and self._is_unreleased(content, since_ns=fact.time_ns):
                self.chosen.setdefault(content, fact.time_ns)
                changes[keys[path]] = fact._replace(content=content)
        self._update(changes)
        ended = [path for path in paths if path in self.recorded and not self._facts[keys[path]].is_on]
        self._save({keys[path]: self._facts[keys[path]] for path in ended}, at_home=False)
        for path in ended:
            del self.recorded[path]

    def remember(
        self, files: Collection[File], mode: CommandMode, *, paid: Container[File] = (), repeated: Container[File] = ()
    ) -> list[File]:
        """Record a command's own choice, or else pass on the earlier ones that it obeys.

        Return the files that a new choice does not cover, because they have a paid result.

        Args:
            files: those that are chosen. Under a choice of local mode, that is all of them that lack the tag.
            paid: those whose own result in the output folder is a paid one.
            repeated: those that may get no new job, because they already have a result.
        """
        if self._dry_run:
            return []
        unpaid = [file for file in files if file not in paid]
        if not mode.is_local_by_choice:
            if not mode.uploads_local:
                self.share(unpaid)
            return []
        uncovered = self._choose(files, with_paths=mode.given is Mode.LOCAL)
        # Under the server's own local mode, a new job is enough, and says that only this mode keeps the file local.
        needed = (file for file in unpaid if mode.is_own_choice or self._would_server_miss(file, repeated))
        self.server.record({file.content for file in needed} - self.server.bought)
        return uncovered

    def share(self, files: Collection[File]) -> None:
        """Pass on earlier choices to the server and the logs that lack them. They keep their times in the logs."""
        if self._dry_run:
            return
        contents = {file.content for file in files}
        self.server.record(contents - self.server.chosen_ns.keys())
        times = {content: min(self.chosen.get(content, 0), self._start_ns) for content in contents}
        unlisted = (content for content in contents if not self._facts.get(content, _NONE).is_on)
        self._begin({content: Fact(True, times[content]) for content in unlisted})
        self._follow_moves([file for file in files if self._lasting_paths.keys().isdisjoint(file.paths)])

    def record_paths(self, contents: Mapping[str, str]) -> None:
        """Have the output folder keep these paths local, each of which has a chosen content now."""
        new = {path: content for path, content in contents.items() if self.recorded.get(path) != content}
        changed = {path: content for path, content in new.items() if not self._is_paid(content)}
        self._read(map(path_key, changed))
        facts = {}
        for path, content in changed.items():
            chosen_ns = min(self.chosen.get(content, self._start_ns), self._start_ns)
            known = self._facts.get(path_key(path), Fact(True, chosen_ns))
            # A chosen file may have taken the place of one whose choice had ended.
            facts[path_key(path)] = Fact(True, known.time_ns if known.is_on else self._start_ns, content)
        self._begin(facts, at_home=False)
        self.recorded |= changed

    def record_earlier_paths(self, contents: Mapping[str, str]) -> None:
        """Like `record_paths`, for paths that had a chosen content. A later end of a path's choice prevails."""
        self._read(map(path_key, contents))
        for path, content in contents.items():
            fact = Fact(True, self.chosen[content], content)
            self._facts[path_key(path)] = _latest(self._facts.get(path_key(path), fact), fact)
        self._save({key: self._facts[key] for key in map(path_key, contents)}, at_home=False)
        self.recorded |= contents

    def list_contents(self, contents: Iterable[str]) -> None:
        """Put contents that this command keeps local in the logs, where a tag counts as a choice."""
        self._begin(dict.fromkeys(contents, Fact(True, self._start_ns)))

    def end(self, files: Collection[File], other_contents: Container[str] = ()) -> None:
        """End the choices that the files had when this command began.

        Args:
            other_contents: those that the output folder keeps local for another reason.
        """
        contents, paths, name_keys = set(), set(), set()
        for file in files:
            is_chosen = file.content in self.chosen or file.content in other_contents
            if not is_chosen and not any(path in self._lasting_paths or path in self.recorded for path in file.paths):
                continue
            contents.add(file.content)
            for path in file.paths:
                paths.add(path_key(path))
                versions = {file.content, self._lasting_paths.get(path, _NONE).content}
                name_keys |= {_name_key(path, content) for content in versions if content}
        if not self._dry_run:
            self.server.end((contents | name_keys) - {""})
        for log in self._logs:
            paths.update(log.missing_paths(contents))
        keys = (contents | paths) - {""}
        self._read(keys)
        self._save({key: Fact(False, max(self._start_ns, self._facts.get(key, _NONE).time_ns)) for key in keys})

    def _choose(self, files: Collection[File], *, with_paths: bool) -> list[File]:
        """Put a new choice in the logs. Return the files that it does not cover, because they have a paid result.

        A free preview of a paid folder thus leaves its files' next versions to be bought. A named file is covered.

        Args:
            with_paths: ``--mode local`` was given, so the home directory gets the paths too.
        """
        self.server.ask_for_results({file.content for file in files} - self.chosen.keys())
        paths: dict[str, str] = {}
        uncovered = []
        for file in files:
            is_paid = self._is_paid(file.content)
            if is_paid and not (file.is_named and with_paths):
                uncovered.append(file)
            elif not file.content:  # It is empty or unreadable for now.
                paths |= {path: self.recorded.get(path, "") for path in file.paths}
            else:
                paths |= dict.fromkeys(file.paths, "" if is_paid else file.content)
        facts = {path_key(path): Fact(True, self._start_ns, content) for path, content in paths.items()}
        self._begin(facts, at_home=with_paths)
        self.recorded |= paths
        in_folder = self._find_paid()
        unpaid = {file.content for file in files if file.content and file.content not in in_folder}
        # A URL has no path. Its content stands for all of its versions.
        urls = {file.content for file in files if file.url is not None and with_paths}
        self.list_contents(unpaid | urls)
        return uncovered

    def _would_server_miss(self, file: File, repeated: Container[File]) -> bool:
        """Whether no job would tell the server of a choice: the file gets none, or only the logs have the choice."""
        if file.content in self.server.chosen_ns:
            return False
        return file in repeated or file.content in self.chosen

    def _follow_moves(self, files: Collection[File]) -> None:
        """Give the home directory the new paths of the chosen files that have moved."""
        if self._home is None:
            return
        moved = {fact.content: fact for fact in self._home.missing_paths({file.content for file in files}).values()}
        arrived = (file for file in files if file.content in moved)
        self._home.save_facts({path_key(path): moved[file.content] for file in arrived for path in file.paths})

    def _find_contents(self, contents: Collection[str]) -> None:
        for content, chosen_ns in self.server.chosen_ns.items():
            fact = self._facts.get(content, _UNDATED)
            # Another of the user's data directories, or a trial, may not have heard of the end.
            is_overruled = self._is_own and not fact.is_on and chosen_ns < fact.time_ns <= self._start_ns
            if not is_overruled:
                self.chosen[content] = chosen_ns
        unknown = (content for content in contents if content not in self.chosen and content not in self.server.tagged)
        listed = [content for content in unknown if self._facts.get(content, _NONE).is_on]
        self.server.ask_for_results(listed)
        for content in listed:
            if self._is_unreleased(content):
                self.chosen[content] = self._facts[content].time_ns

    def _is_unchanged(self, content: str, current: Mapping[str, str], path: str) -> bool:
        """Whether a path still has its chosen content, which then answers for it."""
        return content in self.chosen and current.get(path) == content

    def _ask_about(self, facts: Mapping[str, Fact], current: Mapping[str, str]) -> None:
        """Find out what became of the versions of some paths."""
        versions = {(path, fact.content) for path, fact in facts.items()}
        versions |= {(path, current[path]) for path in facts if path in current}
        contents = {content for _, content in versions if content}
        self._read(contents)
        self.server.ask_for_results(contents | {_name_key(path, content) for path, content in versions if content})

    def _is_paid(self, content: str) -> bool:
        """Whether the output folder has a paid result, or the server was found to have a whole one."""
        return content in self._find_paid() or (content in self.server.bought and not self._is_trial)

    def _was_bought(self, fact: Fact) -> bool:
        """Whether a purchase has ended a path's choice.

        If a run with the flag bought the content, that run has ended its own paths. A copy's path keeps its choice.
        """
        return self._is_paid(fact.content) and (self._end_of(fact.content) or 0) <= fact.time_ns

    def _was_ended(self, path: str, fact: Fact, current: Mapping[str, str]) -> bool:
        """Whether the file's choice was ended by a run that knew it under another path, or wrote to other logs."""
        chosen_ns = max(fact.time_ns, self.server.chosen_ns.get(fact.content, 0))
        if self.has_ended(fact.content) and not os.path.lexists(path):
            return True
        for content in {fact.content, current.get(path, "")} - {""}:
            is_in_logs = not self._facts.get(content, _UNDATED).is_on
            if not is_in_logs and self.server.ended_ns.get(_name_key(path, content), 0) > chosen_ns:
                return True
        return False

    def _is_unreleased(self, content: str, since_ns: int = 0) -> bool:
        """Whether a content is neither bought, nor has had its choice ended since some time."""
        end_ns = self._end_of(content)
        return content not in self.server.bought and (end_ns is None or end_ns < since_ns)

    def _end_of(self, content: str) -> int | None:
        """When a content's choice was ended, unless a log has a later one."""
        facts = [self._facts[content]] if content in self._facts else []
        if content in self.server.ended_ns:
            facts.append(Fact(False, self.server.ended_ns[content]))
        latest = _latest(*facts) if facts else _UNDATED
        return None if latest.is_on else latest.time_ns

    def _read(self, keys: Iterable[str]) -> None:
        """Read each key once, so that a choice which another command makes meanwhile is seen to be new."""
        unread = set(keys) - self._read_keys
        self._read_keys |= unread
        for log in self._logs if unread else ():
            for key, fact in log.facts(unread).items():
                self._facts[key] = _latest(self._facts[key], fact) if key in self._facts else fact

    def _begin(self, facts: Mapping[str, Fact], *, at_home: bool = True) -> None:
        """Save choices so that they prevail over what the logs and the server had for their keys."""
        self._read(facts)
        later = {}
        for key, fact in facts.items():
            end_on_server = Fact(False, self.server.ended_ns.get(fact.content or key, -1))
            later[key] = _prevailing(fact, self._facts.get(key, _UNDATED), end_on_server)
        self._save(later, at_home=at_home)
        self._facts |= later

    def _save(self, facts: Mapping[str, Fact], *, at_home: bool = True) -> None:
        for log in (self._record, self._home if at_home else None):
            if log is not None:
                log.save_facts(facts)

    def _update(self, facts: Mapping[str, Fact]) -> None:
        """Change paths only in the logs that have them, since a setting's paths must not reach the home directory."""
        changed = [key for key, fact in facts.items() if fact != self._facts[key]]
        for log in (self._record, self._home) if changed else ():
            if log is not None:
                log.save_facts({key: facts[key] for key in log.facts(changed)})
        self._facts |= facts


def list_at_home(home: HomeLog, contents: Collection[str]) -> None:
    """Like `Choices.list_contents`, for a command that has no server."""
    known = home.facts(contents)
    now = Fact(True, time.time_ns())
    home.save_facts({content: _prevailing(now, known.get(content, _UNDATED)) for content in contents})


def find_chosen_paths(logs: Collection[LocalLog]) -> list[str]:
    """The paths whose choice lasts, as far as some logs know. Only a run finds out about a purchase on the server."""
    keys = {path_key(path): path for log in logs for path in log.chosen_paths()}
    stored = [log.facts(keys) for log in logs]
    return [path for key, path in keys.items() if _latest(*(facts[key] for facts in stored if key in facts)).is_on]


def _prevailing(choice: Fact, *known: Fact) -> Fact:
    """Give a choice a time that is not before any known choice, and is after every known end."""
    times = (fact.time_ns if fact.is_on else fact.time_ns + 1 for fact in known)
    return Fact(True, max(choice.time_ns, *times), choice.content)


def _latest(*facts: Fact) -> Fact:
    """An end wins a tie, because `Choices.follow_paths` gives an end the time of the choice that it ends."""
    return max(sorted(facts, key=attrgetter("is_on")), key=attrgetter("time_ns"))


def _name_key(path: str, content: str) -> str:
    """What stands for a file on the server, which learns no paths. It is the same under any mount point."""
    return hashlib.sha256(os.fsencode(f"{content}/{os.path.basename(path)}")).hexdigest()
