// The page's entry point, with a login that stands in for your product's.
import { StrictMode, useCallback, useEffect, useState } from "react";
import { createRoot } from "react-dom/client";
import * as backend from "./backend.ts";
import { Messenger } from "./Messenger.tsx";
import "./components/chat.css";
import "./style.css";

function App() {
  const [session, setSession] = useState<backend.Session>();
  const [error, setError] = useState<string>();

  useEffect(() => {
    const show = ({ reason }: PromiseRejectionEvent) =>
      setError(reason instanceof Error ? reason.message : "The connection failed");
    addEventListener("unhandledrejection", show);
    return () => removeEventListener("unhandledrejection", show);
  }, []);

  // Each tab remembers its own user across a reload. Your product has its session cookie for that.
  useEffect(() => {
    const user = sessionStorage.getItem("user");
    if (user) void backend.startSession(user).then(setSession);
  }, []);

  async function logIn(user: string) {
    setError(undefined);
    setSession(await backend.startSession(user));
    sessionStorage.setItem("user", user);
  }

  const onLogout = useCallback((reason?: string) => {
    sessionStorage.removeItem("user");
    setSession(undefined);
    setError(reason);
  }, []);

  return (
    <>
      <h1>Messenger</h1>
      {error && (
        <p id="error" role="alert">
          {error} <button onClick={() => setError(undefined)}>Close</button>
        </p>
      )}
      {session ? (
        <Messenger session={session} onLogout={onLogout} />
      ) : (
        <div id="login">
          <h2>Messenger</h2>
          <p>This stands in for your product's login.</p>
          {["Anna", "Bert", "Carla"].map((name) => (
            <button key={name} value={name.toLowerCase()} onClick={() => logIn(name)}>
              Log in as {name}
            </button>
          ))}
        </div>
      )}
    </>
  );
}

createRoot(document.body.appendChild(document.createElement("main"))).render(
  <StrictMode>
    <App />
  </StrictMode>,
);
