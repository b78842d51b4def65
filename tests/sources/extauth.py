"""A login program as operators write them for ejabberd. The file in its argument says whether it works, hangs or exits."""

import sys
import time
from pathlib import Path

from ejabberd_extauth import ExtAuth, ExtAuthHandler

STATE = Path(sys.argv[1])
PASSWORDS = {"anna": "pencil", "dora": "pencil"}
DISABLED = {"dora"}


class Handler(ExtAuthHandler):
    name = "eider-tests"

    def auth(self, user: str, server: str, password: str) -> bool:
        if STATE.read_text() == "Slow":
            time.sleep(600)
        return self.is_user(user, server) and PASSWORDS[user] == password

    def is_user(self, user: str, server: str) -> bool:
        if STATE.read_text() == "Down":
            sys.exit(1)
        return server == "command.localhost" and user in PASSWORDS and user not in DISABLED


ExtAuth(Handler).run()
