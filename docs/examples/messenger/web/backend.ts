// The web app's requests to its own backend.

export interface Session {
  user: string;
  address: string;
  /** The display names of all users, by address. */
  names: Map<string, string>;
  /** The path at which the backend forwards one of Eider's file URLs. Other sites are never loaded. */
  filePath: (url: string) => string | undefined;
}

interface Login {
  address: string;
  token: string;
  /** The host name in the URLs of Eider's files. */
  fileHost: string;
}

async function call<T>(method: string, path: string, token = ""): Promise<T> {
  const headers = { Authorization: `Bearer ${token}` };
  const response = await fetch(path, { method, headers }).catch((cause: unknown) => {
    throw new Error("The server cannot be reached. Check your connection, and try again.", {
      cause,
    });
  });
  if (!response.ok) throw new Error(await response.json());
  return response.json();
}

export function logIn(user: string): Promise<Login> {
  return call("POST", `/login?${new URLSearchParams({ user })}`);
}

export async function startSession(user: string): Promise<Session> {
  const { address, token, fileHost } = await logIn(user);
  const names = new Map(await call<[string, string][]>("GET", "/names", token));
  return { user, address, names, filePath: (url) => filePath(url, fileHost) };
}

export async function createGroup(user: string, form: FormData): Promise<string> {
  const query = new URLSearchParams([...form].map(([name, value]) => [name, String(value)]));
  return call("POST", `/groups?${query}`, (await logIn(user)).token);
}

function filePath(url: string, fileHost: string): string | undefined {
  if (!URL.canParse(url)) return undefined;
  const { hostname, pathname, search } = new URL(url);
  return hostname === fileHost && pathname.startsWith("/files/") ? pathname + search : undefined;
}
