// The service worker, which shows Eider's push notifications while the page is closed.
declare const self: ServiceWorkerGlobalScope;

self.addEventListener("push", (event) => {
  const {
    title = "Messenger",
    body,
    tag,
  } = event.data?.json() as { title?: string; body: string; tag: string };
  event.waitUntil(self.registration.showNotification(title, { body, tag }));
});

self.addEventListener("notificationclick", (event) => {
  event.notification.close();
  event.waitUntil(self.clients.openWindow("/"));
});

export {};
