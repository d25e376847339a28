/// The state of a client's connection.
enum ClientState {
  /// The app has not connected, or has disconnected.
  closed,

  /// The client gets a token, or opens its WebSocket.
  connecting,

  /// The WebSocket is open, and channels join.
  open,

  /// The client pauses before its next attempt.
  waiting,
}

/// The state of a channel.
sealed class ChannelState {
  const ChannelState();
}

/// The channel waits for a connection, or pauses before its next join.
final class ChannelWaiting extends ChannelState {
  /// Creates the state, with the [rejection] that has caused it.
  const ChannelWaiting([this.rejection]);

  /// The response that has rejected or failed the last join, if there was one.
  ///
  /// An example is `{'reason': 'not allowed by token'}`. The channel keeps
  /// trying, because rights change. Leave it if the reason is final.
  final Object? rejection;

  @override
  String toString() => 'ChannelWaiting(${rejection ?? ''})';
}

/// The channel waits for the reply to its join.
final class ChannelJoining extends ChannelState {
  /// Creates the state.
  const ChannelJoining();

  @override
  String toString() => 'ChannelJoining()';
}

/// The channel receives and sends messages.
final class ChannelJoined extends ChannelState {
  /// Creates the state, with the [response] to the join.
  const ChannelJoined(this.response);

  /// The response of the reply to the join.
  final Object? response;

  @override
  String toString() => 'ChannelJoined(${response ?? ''})';
}

/// The channel has ended, and never joins again.
final class ChannelClosed extends ChannelState {
  /// Creates the state, with the [reason] of the backend.
  const ChannelClosed([this.reason]);

  /// The reason, if a backend has closed the channel and given one.
  final String? reason;

  @override
  String toString() => 'ChannelClosed(${reason ?? ''})';
}
