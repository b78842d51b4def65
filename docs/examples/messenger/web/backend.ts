// The web app's requests to its own backend.

export interface Session {
  user: string;
  address: string;
  /** The display names of all users, by address. */
  names: Map<string, string>;
}

async function call<T>(method: string, path: string, token = ""): Promise<T> {
  const response = await fetch(path, { method, headers: { Authorization: `Bearer ${token}` } });
  if (!response.ok) throw new Error(await response.json());
  return response.json();
}

export function logIn(user: string): Promise<{ address: string; token: string }> {
  return call("POST", `/login?${new URLSearchParams({ user })}`);
}

export async function startSession(user: string): Promise<Session> {
  const { address, token } = await logIn(user);
  return { user, address, names: new Map(await call<[string, string][]>("GET", "/names", token)) };
}

export async function createGroup(user: string, form: FormData): Promise<string> {
  const query = new URLSearchParams([...form].map(([name, value]) => [name, String(value)]));
  return call("POST", `/groups?${query}`, (await logIn(user)).token);
}

/** The path at which the backend forwards one of Eider's file URLs. Other sites are never loaded. */
export function filePath(url: string): string | undefined {
  if (!URL.canParse(url)) return undefined;
  const { pathname, search } = new URL(url);
  return pathname.startsWith("/files/") ? pathname + search : undefined;
}
