enum WebhookCommandGroup: CommandPrefix {
    static let (words, help, isShown) = ("webhook", "Send changes of health to a chat service or to ntfy.", true)
}
