// The components to copy into your app, with chat.css. They need only React and eider-client.
export { ChatView } from "./ChatView";
export { Confirm } from "./Confirm";
export { ConversationList } from "./ConversationList";
