// A desktop for one app: a screen, a keyboard, a session bus and a home directory.
import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, openSync, writeFileSync } from "node:fs";
import { promisify } from "node:util";
import { env } from "./browser.js";
import { PHOTO, until } from "./family.js";
import { screenPicture } from "./picture.js";

// Gajim refuses to run as root.
const NOBODY = 65534;

export const quoted = (text) => `'${text.replaceAll("'", "''")}'`;

/** The version of a Debian package in the apps' tree. */
export const versionOf = (name) =>
  execFileSync("dpkg-query", [
    `--root=${env.APPS_ROOT}`,
    "--show",
    "--showformat=${source:Upstream-Version}",
    name,
  ]).toString();

/** `directories` are created in the home directory. */
export async function startDesktop(name, directories) {
  const home = `${env.TMPDIR}/home/${name}`;
  for (const directory of directories) mkdirSync(`${home}/${directory}`, { recursive: true });
  execFileSync("chown", ["-R", `${NOBODY}:${NOBODY}`, home]);

  const log = openSync(`${env.TMPDIR}/${name}.log`, "a");
  const options = [
    "-displayfd",
    "1",
    "-screen",
    "0",
    "1280x900x24",
    "-nolisten",
    "tcp",
    "-nolisten",
    "unix",
    "-fbdir",
    home,
  ];
  const [display] = await once(
    spawn("Xvfb", options, { stdio: ["ignore", "pipe", log] }).stdout,
    "data",
  );
  const variables = {
    PATH: "/usr/sbin:/usr/bin:/sbin:/bin",
    HOME: `/home/${name}`,
    LANG: "C.UTF-8",
    DISPLAY: `:${Number(display)}`,
    DBUS_SESSION_BUS_ADDRESS: `unix:abstract=${name}`,
    GSK_RENDERER: "cairo",
    GDK_DISABLE: "gl,vulkan",
    GTK_A11Y: "none",
    PULSE_SERVER: `unix:/home/${name}/pulse`,
    // Otherwise the apps stay offline, because there is only a loopback interface.
    GIO_USE_NETWORK_MONITOR: "base",
  };
  const inTree = [`--userspec=${NOBODY}:${NOBODY}`, env.APPS_ROOT];
  const start = (...words) =>
    spawn("chroot", [...inTree, ...words], { env: variables, stdio: ["ignore", log, log] });
  const run = async (program, ...words) =>
    (
      await promisify(execFile)(program, words, {
        env: variables,
        uid: NOBODY,
        gid: NOBODY,
        timeout: 60_000,
      })
    ).stdout;
  const succeeds = (...words) =>
    run(...words).then(
      () => true,
      () => false,
    );

  spawn("openbox", [], { env: { ...variables, HOME: env.HOME }, stdio: "ignore" });
  start("dbus-daemon", "--session", `--address=${variables.DBUS_SESSION_BUS_ADDRESS}`);
  await until("the bus", () =>
    succeeds("gdbus", "introspect", "--session", "--dest=org.freedesktop.DBus", "--object-path=/"),
  );

  const self = {
    home,
    start,
    /** Runs SQL in a database in the home directory, and returns the rows. */
    sql: async (file, sql) =>
      JSON.parse(
        (await run("sqlite3", "-json", "-cmd", ".timeout 30000", `${home}/${file}`, sql)) || "[]",
      ),
    /** Activates an action of a GTK application, as its buttons and menus do. The parameter is a GVariant in text form. */
    activate: (bus, path, action, parameter) =>
      run(
        "gdbus",
        "call",
        "--session",
        `--dest=${bus}`,
        `--object-path=${path}`,
        "--method=org.gtk.Actions.Activate",
        action,
        parameter ? `[<${parameter}>]` : "[]",
        "{}",
      ),
    call: (bus, path, method, ...values) =>
      run(
        "gdbus",
        "call",
        "--session",
        `--dest=${bus}`,
        `--object-path=${path}`,
        `--method=${method}`,
        ...values,
      ),
    /** Starts a sound server with a microphone that plays a tone, and a speaker that plays nothing. */
    async startSound() {
      const modules = [
        `native-protocol-unix socket=/home/${name}/pulse auth-anonymous=1`,
        "null-sink sink_name=speaker",
        "sine-source source_name=microphone",
      ];
      start(
        "pulseaudio",
        "-n",
        "--exit-idle-time=-1",
        "--disable-shm",
        ...modules.map((one) => `--load=module-${one}`),
      );
      await until("the sound server", () => existsSync(`${home}/pulse`));
    },
    /** Whether the speaker gets anything but silence in the next second. */
    async playsSound() {
      const record =
        "parec --device=speaker.monitor --format=s16le --rate=8000 --channels=1 --latency-msec=100 | head -c 16000";
      const { stdout } = await promisify(execFile)("chroot", [...inTree, "sh", "-c", record], {
        env: variables,
        encoding: "buffer",
      });
      return new Int16Array(Uint8Array.from(stdout).buffer).some(
        (sample) => Math.abs(sample) > 500,
      );
    },
    /** Whether an app uses the microphone. */
    async isRecording() {
      const list = ["pactl", "list", "short", "source-outputs"];
      const { stdout } = await promisify(execFile)("chroot", [...inTree, ...list], {
        env: variables,
      });
      return stdout !== "";
    },
    /** The width of the window that has the keyboard. */
    width: async () =>
      Number(
        (await run("xdotool", "getactivewindow", "getwindowgeometry", "--shell")).match(
          /WIDTH=(\d+)/,
        )[1],
      ),
    keys: (...keys) => run("xdotool", "key", ...keys),
    async enter(text) {
      await self.type(text);
      await self.keys("Return");
    },
    type: (text) => run("xdotool", "type", text),
    /** Clicks at a point of the window that has the keyboard. */
    click: (x, y) =>
      run(
        "xdotool",
        "getactivewindow",
        "mousemove",
        "--window",
        "%1",
        String(x),
        String(y),
        "click",
        "1",
      ),
    clipboard: () => run("xclip", "-out", "-selection", "clipboard").catch(() => ""),
    async copy(text) {
      spawn("xclip", ["-selection", "clipboard"], {
        env: variables,
        stdio: ["pipe", log, log],
      }).stdin.end(text);
      await until("the text is copied", async () => (await self.clipboard()) === text);
    },
    /** Waits until the window with the keyboard has such a title. */
    focuses: (title) =>
      until(`${name} shows ${title}`, async () =>
        title.test(await run("xdotool", "getactivewindow", "getwindowname").catch(() => "")),
      ),
    /** Saves a photo, and returns the path by which the app finds it. */
    photo(file) {
      writeFileSync(`${home}/${file}.png`, PHOTO);
      return `${variables.HOME}/${file}.png`;
    },
    /** Saves the screen, if `EIDER_TESTS_SCREENSHOTS` names a directory. */
    screenshot(file) {
      if (env.EIDER_TESTS_SCREENSHOTS)
        writeFileSync(`${env.EIDER_TESTS_SCREENSHOTS}/${file}-${name}.png`, screenPicture(home));
    },
  };
  return self;
}
