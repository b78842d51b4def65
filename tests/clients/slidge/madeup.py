"""A network that does not exist. Juliet is there and repeats what she is told; told to, she shows what her friend writes to her
from that network's own app."""

from slidge import BaseGateway, BaseSession, LegacyBookmarks, LegacyContact, LegacyRoster


class Contact(LegacyContact):
    async def update_info(self):
        self.name = self.legacy_id.title()
        self.is_friend = True
        self.online()

    async def on_message(self, message):
        if message.body == "the app":
            self.send_text("from the app", carbon=True)
        else:
            self.send_text(f"you said: {message.body}")

    async def on_sticker(self, sticker):
        pass

    async def available_emojis(self, legacy_msg_id=None):
        pass

    async def create_thread(self, xmpp_id):
        return xmpp_id


class Roster(LegacyRoster[Contact]):
    async def fill(self):
        juliet = await self.by_legacy_id("juliet")
        await juliet.add_to_roster()
        yield juliet


class Session(BaseSession[Roster, LegacyBookmarks]):
    async def login(self):
        return "connected"

    async def logout(self):
        pass


class Gateway(BaseGateway[Session]):
    COMPONENT_NAME = "Made up"
    COMPONENT_TYPE = "madeup"
    REGISTRATION_FIELDS = []

    async def validate(self, user_jid, registration_form):
        return {"name": user_jid.local}
