import 'package:skein_client/skein_client.dart';

Future<void> main(List<String> arguments) async {
  final url = Uri.parse(arguments.firstOrNull ?? 'ws://127.0.0.1:4000/socket');
  final client = SkeinClient(url, onError: (error, _) => print(error))
    ..connect();

  final room = client.join('room:1', onLoad: () => print('Load the room now'));
  room.messages.listen((message) {
    if (message case Message(event: 'message', payload: {'text': final text})) {
      print('Received: $text');
    }
  });

  try {
    await room.send('message', {'text': 'Hello'});
    print('Sent');
  } on SendException catch (error) {
    print('Not sent: ${error.reason}');
  }
}
