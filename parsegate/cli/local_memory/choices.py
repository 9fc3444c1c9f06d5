"""Decides for which files a choice of local mode lasts, and records its beginning and its end.

A choice is for a content, and for the path at which that was found, so that it covers the file's later versions. The
server knows contents, an output folder's log knows both, and so does the home directory's, for all other runs.

Only a run on the user's own installation writes to the home directory. Any other server or token may be another
tenant's, whose choices must not bind this user's other work. The ends that such a run makes are kept by its server.

A content is chosen if the server says so, or if the latest mark in the logs does and the server has neither a whole
paid result nor a later end. A path passes its choice to each new content, until one of these ends it:

1. A run with ``--upload-local`` or ``--mode real`` has the path as an input, and writes that to its logs.
2. Such a run used other logs, or another mount point. The server then has an end for the file's name and content.
3. Such a run has ended the choice for the path's last content, and the path no longer exists.
4. That content was bought in another way, such as a redo.
"""

import hashlib
import os
import time
from collections.abc import Callable, Collection, Container, Iterable, Mapping
from operator import attrgetter
from typing import Final

from domain.job.known_files import KnownFiles
from parsegate.cli.local_memory.files import File
from parsegate.cli.local_memory.home import HomeLog
from parsegate.cli.local_memory.log import LocalLog, Mark, path_key
from parsegate.cli.local_memory.server_choices import ServerChoices

_NONE: Final = Mark(is_on=False, time_ns=0)
_UNDATED: Final = Mark(is_on=True, time_ns=0)


class Choices:
    """The choices that one command finds, makes and ends. A dry run changes nothing.

    Args:
        record: the output folder's log.
        is_own: the command uses the user's own installation.
        find_paid: returns the contents of which the output folder has a paid result.

    Attributes:
        chosen: the contents that `find` found chosen, each with the time of that choice.
    """

    def __init__(
        self,
        server: ServerChoices,
        home: HomeLog,
        record: LocalLog | None = None,
        *,
        is_own: bool,
        dry_run: bool,
        find_paid: Callable[[], Container[str]] = frozenset,
    ) -> None:
        self.server = server
        self.chosen: dict[str, int] = {}
        self._logs = [log for log in (record, home) if log is not None]
        self._home = home if is_own and not dry_run else None
        self._record = None if dry_run else record
        self._is_own = is_own
        self._dry_run = dry_run
        self._find_paid = find_paid
        self._start_ns = time.time_ns()
        self._marks: dict[str, Mark] = {}
        self._lasting_paths: dict[str, Mark] = {}

    def find(self, files: Collection[File], other_contents: Collection[str] = ()) -> KnownFiles:
        """Return the tags and the choices of the files, and of other contents, such as their earlier versions."""
        contents = {file.content for file in files}.union(other_contents)
        self.server.search(contents, {file.url: file.content for file in files if file.url is not None})
        self._read([*contents, *(path_key(path) for file in files for path in file.paths)])
        self._find_contents(contents)
        self._follow_paths(files)
        return KnownFiles(self.server.tagged, set(self.chosen))

    def has_ended(self, content: str) -> bool:
        """Whether a command has ended the choice for one of the contents that `find` was given."""
        return content not in self.chosen and self._end_of(content) is not None

    def find_ended_paths(self, recorded: Mapping[str, str], current: Mapping[str, str]) -> set[str]:
        """Return those of the paths that an output folder keeps local whose choice has ended since.

        Args:
            recorded: the last content that the folder has for each path. `find` was given these.
            current: the content that some of the paths have now.
        """
        doubts = {path: content for path, content in recorded.items() if not self._is_unchanged(content, current, path)}
        self._read([key for key in map(path_key, doubts) if key not in self._marks])
        marks = {}
        for path, content in doubts.items():
            own = Mark(True, self.chosen.get(content, 0), content)
            logged = self._marks.get(path_key(path))
            marks[path] = own if logged is None else _latest(logged, own)
        self._ask_about(marks, current)
        return {path for path, mark in marks.items() if not mark.is_on or self._was_ended(path, mark, current)}

    def share(self, files: Collection[File]) -> None:
        """Pass on earlier choices to the server and the logs that lack them. They keep their times in the logs."""
        if self._dry_run:
            return
        contents = {file.content for file in files}
        self.server.record(contents - self.server.chosen_ns.keys())
        times = {content: min(self.chosen.get(content, 0), self._start_ns) for content in contents}
        unlisted = (content for content in contents if not self._marks.get(content, _NONE).is_on)
        self._save({content: Mark(True, times[content]) for content in unlisted})
        # A chosen file has taken the place of one whose choice had ended.
        paths = {path_key(path): file.content for file in files for path in file.paths}
        ended = (key for key in paths if not self._marks.get(key, _UNDATED).is_on)
        self._save({key: Mark(True, self._start_ns, paths[key]) for key in ended}, at_home=False)
        self._follow_moves([file for file in files if self._lasting_paths.keys().isdisjoint(file.paths)])

    def choose(self, files: Collection[File], *, with_paths: bool) -> list[File]:
        """Put a new choice in the logs. Return the files that it does not cover, because they have a paid result.

        A free preview of a paid folder thus leaves its files' next versions to be bought. A named file is covered.

        Args:
            with_paths: ``--mode local`` was given, so the home directory gets the paths too.
        """
        self.server.ask_for_results({file.content for file in files} - self.chosen.keys())
        in_folder = self._find_paid()
        contents = {file.content for file in files if file.content not in in_folder}
        paths: dict[str, Mark] = {}
        uncovered = []
        for file in files:
            is_paid = file.content in in_folder or file.content in self.server.bought
            if is_paid and not (file.is_named and with_paths):
                uncovered.append(file)
                continue
            mark = Mark(True, self._start_ns, "" if is_paid else file.content)
            paths |= dict.fromkeys(map(path_key, file.paths), mark)
        self._save(paths, at_home=with_paths)
        self.list_contents(contents)
        return uncovered

    def tell_server(self, contents: Iterable[str]) -> None:
        """Record a new choice on the server too, apart from the contents for which it has a whole paid result."""
        if not self._dry_run:
            self.server.record(set(contents) - self.server.bought)

    def list_contents(self, contents: Iterable[str]) -> None:
        """Put contents that this command keeps local in the logs, where a tag counts as a choice."""
        self._save(dict.fromkeys(contents, Mark(True, self._start_ns)))

    def end(self, files: Collection[File], recorded: Container[str] = ()) -> None:
        """End the choices that the files had when this command began.

        Args:
            recorded: other contents and paths that the output folder keeps local.
        """
        contents, paths, name_keys = set(), set(), set()
        for file in files:
            is_chosen = file.content in self.chosen or file.content in recorded
            if not is_chosen and not any(path in self._lasting_paths or path in recorded for path in file.paths):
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
        self._save(dict.fromkeys((contents | paths) - {""}, Mark(False, self._start_ns)))

    def _follow_moves(self, files: Collection[File]) -> None:
        """Give the home directory the new paths of the chosen files that have moved."""
        if self._home is None:
            return
        moved = {mark.content: mark for mark in self._home.missing_paths({file.content for file in files}).values()}
        arrived = (file for file in files if file.content in moved)
        self._home.save_marks({path_key(path): moved[file.content] for file in arrived for path in file.paths})

    def _find_contents(self, contents: Collection[str]) -> None:
        for content, chosen_ns in self.server.chosen_ns.items():
            mark = self._marks.get(content)
            # Another of the user's data directories, or a trial, may not have heard of the end.
            is_overruled = self._is_own and mark is not None and not mark.is_on and mark.time_ns > chosen_ns
            if not is_overruled:
                self.chosen[content] = chosen_ns
        unknown = (content for content in contents if content not in self.chosen and content not in self.server.tagged)
        listed = [content for content in unknown if self._marks.get(content, _NONE).is_on]
        self.server.ask_for_results(listed)
        for content in listed:
            if self._is_unreleased(content):
                self.chosen[content] = self._marks[content].time_ns

    def _follow_paths(self, files: Collection[File]) -> None:
        """Extend the choice of each path to its current content, and write down those that have ended."""
        current = {path: file.content for file in files for path in file.paths}
        marks = {path: mark for path in current if (mark := self._marks.get(path_key(path), _NONE)).is_on}
        doubts = {path: mark for path, mark in marks.items() if not self._is_unchanged(mark.content, current, path)}
        self._ask_about(doubts, current)
        paid = self._find_paid() if marks else ()
        changes = {}
        for path, mark in marks.items():
            is_bought = mark.content in paid or mark.content in self.server.bought
            # If a run with the flag bought it, that run has ended its own paths. A copy's path keeps its choice.
            is_over = is_bought and (self._end_of(mark.content) or 0) <= mark.time_ns
            if is_over or (path in doubts and self._was_ended(path, mark, current)):
                changes[path_key(path)] = Mark(False, mark.time_ns)
                continue
            self._lasting_paths[path] = mark
            content = current[path]
            if path in doubts and content not in paid and self._is_unreleased(content, since_ns=mark.time_ns):
                self.chosen.setdefault(content, mark.time_ns)
                changes[path_key(path)] = mark._replace(content=content)
        self._update(changes)

    def _is_unchanged(self, content: str, current: Mapping[str, str], path: str) -> bool:
        """Whether a path still has its chosen content, which then answers for it."""
        return content in self.chosen and current.get(path) == content

    def _ask_about(self, marks: Mapping[str, Mark], current: Mapping[str, str]) -> None:
        """Find out what became of the versions of some paths."""
        versions = {(path, mark.content) for path, mark in marks.items() if mark.is_on}
        versions |= {(path, current[path]) for path, mark in marks.items() if mark.is_on and path in current}
        contents = {content for _, content in versions if content}
        self._read(contents - self._marks.keys())
        self.server.ask_for_results(contents | {_name_key(path, content) for path, content in versions if content})

    def _was_ended(self, path: str, mark: Mark, current: Mapping[str, str]) -> bool:
        """Whether the file's choice was ended by a run that knew it under another path, or wrote to other logs."""
        chosen_ns = max(mark.time_ns, self.server.chosen_ns.get(mark.content, 0))
        if self.has_ended(mark.content) and not os.path.lexists(path):
            return True
        for content in {mark.content, current.get(path, "")} - {""}:
            is_in_logs = not self._marks.get(content, _UNDATED).is_on
            if not is_in_logs and self.server.ended_ns.get(_name_key(path, content), 0) > chosen_ns:
                return True
        return False

    def _is_unreleased(self, content: str, since_ns: int = 0) -> bool:
        """Whether a content is neither bought, nor has had its choice ended since some time."""
        end_ns = self._end_of(content)
        return content not in self.server.bought and (end_ns is None or end_ns < since_ns)

    def _end_of(self, content: str) -> int | None:
        """When a content's choice was ended, unless a log has a later one."""
        marks = [self._marks[content]] if content in self._marks else []
        if content in self.server.ended_ns:
            marks.append(Mark(False, self.server.ended_ns[content]))
        latest = _latest(*marks) if marks else _UNDATED
        return None if latest.is_on else latest.time_ns

    def _read(self, keys: Collection[str]) -> None:
        for log in self._logs if keys else ():
            for key, mark in log.marks(keys).items():
                self._marks[key] = _latest(self._marks[key], mark) if key in self._marks else mark

    def _save(self, marks: Mapping[str, Mark], *, at_home: bool = True) -> None:
        for log in (self._record, self._home if at_home else None):
            if log is not None:
                log.save_marks(marks)

    def _update(self, marks: Mapping[str, Mark]) -> None:
        """Change paths only in the logs that have them, since a setting's paths must not reach the home directory."""
        changed = [key for key, mark in marks.items() if mark != self._marks[key]]
        for log in (self._record, self._home) if changed else ():
            if log is not None:
                log.save_marks({key: marks[key] for key in log.marks(changed)})
        self._marks |= marks


def _latest(*marks: Mark) -> Mark:
    """An end wins a tie, because `_follow_paths` gives an end the time of the choice that it ends."""
    return max(sorted(marks, key=attrgetter("is_on")), key=attrgetter("time_ns"))


def _name_key(path: str, content: str) -> str:
    """What stands for a file on the server, which learns no paths. It is the same under any mount point."""
    return hashlib.sha256(os.fsencode(f"{content}/{os.path.basename(path)}")).hexdigest()
