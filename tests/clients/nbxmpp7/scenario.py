"""nbxmpp 7 authenticates with SASL2, and then binds and resumes as before. It has neither Bind 2 nor FAST."""
from client import Client, ConnectionType, wait
from shared import JULIET, ROMEO, check, failure, finish


def log_in(jid: str, resource: str, kind: ConnectionType) -> Client:
    client = Client(jid, resource, kind)
    client.login()
    check("by SASL2", client._sasl.is_sasl2())
    check("with its own resource", client.get_bound_jid().resource == resource)
    return client


def scenario() -> None:
    romeo = log_in(ROMEO, "orchard", ConnectionType.START_TLS)
    juliet = log_in(JULIET, "balcony", ConnectionType.DIRECT_TLS)
    wait("stream management", lambda: romeo.resumeable)
    # Behind the load balancer, these connections go to three members.
    for turn in range(3):
        text = f"while you were away ({turn})"
        romeo.interrupted(lambda text=text: juliet.chat(f"{ROMEO}/orchard", text))
        check("resumed after SASL2", "resume-successful" in romeo.signals and romeo._sasl.is_sasl2(), romeo.signals)
        romeo.body(text)
        check("the message that was sent meanwhile arrives", True)


try:
    scenario()
except Exception:  # noqa: BLE001 - Any error is reported as a failed step.
    failure("scenario")
finish()
