// One party of a call that may use only the relay. browsers.py serves this, and passes messages between the parties.
const { role, other, iceServers } = await (await fetch(`/setup${location.search}`)).json();
const MESSAGES = 50;

const post = (name, value) =>
  fetch(`/box/${name}`, { method: "POST", body: JSON.stringify(value) });
const take = async (name) => (await fetch(`/box/${name}`)).json();
const when = (target, event, holds) =>
  new Promise((resolve) => {
    target.addEventListener(event, () => holds() && resolve());
    if (holds()) resolve();
  });
// Each message takes several packets.
const message = (sender, number) => `${sender} ${number} `.repeat(400);

async function describe(connection, name) {
  await connection.setLocalDescription();
  await when(
    connection,
    "icegatheringstatechange",
    () => connection.iceGatheringState === "complete",
  );
  await post(name, connection.localDescription);
}

async function call(server, index) {
  const connection = new RTCPeerConnection({ iceServers: [server], iceTransportPolicy: "relay" });
  connection.onicecandidateerror = (error) =>
    console.log(`${error.url}: ${error.errorCode} ${error.errorText}`);
  const channel = connection.createDataChannel("data", { negotiated: true, id: 0 });
  const received = [];
  channel.onmessage = (event) => received.push(event.data);
  if (role === "caller") await describe(connection, `caller-${index}`);
  await connection.setRemoteDescription(await take(`${other}-${index}`));
  if (role === "callee") await describe(connection, `callee-${index}`);

  await when(channel, "open", () => channel.readyState === "open");
  for (let number = 0; number < MESSAGES; number++) channel.send(message(role, number));
  await when(channel, "message", () => received.length === MESSAGES);

  const statistics = await connection.getStats();
  const transport = [...statistics.values()].find((one) => one.type === "transport");
  const local = statistics.get(statistics.get(transport.selectedCandidatePairId).localCandidateId);
  const intact = received.every((text, number) => text === message(other, number));
  // The connection stays open, because the other party may still be receiving.
  open.push(connection);
  return { intact, type: local.candidateType, address: local.address, way: local.relayProtocol };
}

const open = [];
try {
  const results = [];
  for (const [index, server] of iceServers.entries()) results.push(await call(server, index));
  await post(`${role}-results`, results);
} catch (error) {
  await post(`${role}-results`, String(error));
}
