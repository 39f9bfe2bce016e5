"""A shell into which tests type the commands of the manual."""

import os
import re
import signal
import subprocess


class Terminal:
    def __init__(self, directory, environment):
        self.shell = subprocess.Popen(
            ["bash"], cwd=directory, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, text=True, start_new_session=True)

    def type(self, line):
        """Return the exit code and the output of a command."""
        print(f'{{ {line}\n}} </dev/null; echo "@exit $?"', file=self.shell.stdin, flush=True)
        output = ""
        for text in self.shell.stdout:
            before, ended, code = text.partition("@exit ")
            if not re.match(r"bash: line \d+: +\d+ Killed", before):  # the shell's own report of a job
                output += before
            if ended:
                return int(code), output
        raise EOFError(output)

    def close(self):
        os.killpg(self.shell.pid, signal.SIGKILL)
        self.shell.communicate()
