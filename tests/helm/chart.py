"""The chart, and what it refuses."""

from steps import ROOT, run

CHART = ROOT / "helm"
IMAGE = "localhost/eider:tests"
# The least that the chart has to be told.
LEAST = [f"--set=image={IMAGE}", "--set=domain=example.org"]


def refused(arguments: list[str], *words: str) -> str:
    """The chart refuses these values, with these words."""
    said = run("helm", "template", "eider", CHART, *arguments, fails=True)
    for word in words:
        assert word in said, f"{arguments}: {word!r} is not in: {said}"
    return said
