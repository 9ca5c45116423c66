enum WebhookCommandGroup: CommandPrefix {
    static let (words, help, isShown) = ("webhook", "Send alerts to a chat service, to ntfy or by e-mail.", true)
}
