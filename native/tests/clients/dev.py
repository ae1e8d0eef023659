"""What the scenarios and the tests of the recipes share: `quorate dev` from the PATH, and waits."""

import json
import subprocess
import time

TIMEOUT_S = 60


def wait_until(condition):
    deadline = time.monotonic() + TIMEOUT_S
    while not (found := condition()):
        assert time.monotonic() < deadline, "the condition did not hold in time"
        time.sleep(0.05)
    return found


class Dev:
    def __init__(self, test):
        command = ["quorate", "dev"]
        self.process = test.enterContext(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.endpoints = [node["http"] for node in json.loads(self.process.stdout.readline())["nodes"]]

    def fault(self, command):
        print(command, file=self.process.stdin, flush=True)
        assert self.process.stdout.readline() == "ok\n", command

    def run(self, *arguments, text=None):
        command = ["quorate", *arguments, "--endpoint", ",".join(self.endpoints)]
        subprocess.run(command, input=text, text=True, check=True, stdout=subprocess.DEVNULL)
